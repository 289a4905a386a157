package http1

import (
	"net"

	"golang.org/x/sys/unix"
)

// freezeBacklog makes the kernel ignore further attempts to connect. Otherwise a connection could be established
// between the last Accept and Close, and be reset after its client has sent a request. An ignored client tries again
// after a second, and is refused.
func freezeBacklog(l net.Listener) {
	for {
		layer, ok := l.(interface{ NetListener() net.Listener })
		if !ok {
			break
		}
		l = layer.NetListener()
	}
	tcp, ok := l.(*net.TCPListener)
	if !ok {
		return
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return
	}
	const flagsOffset, syn = 13, 0x02 // in the TCP header
	dropSYN := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_B | unix.BPF_ABS, K: flagsOffset},
		{Code: unix.BPF_JMP | unix.BPF_JSET | unix.BPF_K, K: syn, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: 0},
		{Code: unix.BPF_RET | unix.BPF_K, K: 1<<32 - 1},
	}
	program := unix.SockFprog{Len: uint16(len(dropSYN)), Filter: &dropSYN[0]}
	raw.Control(func(fd uintptr) {
		unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &program)
	})
}
