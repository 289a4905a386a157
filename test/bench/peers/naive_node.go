package main

import (
	"bufio"
	"encoding/binary"
	"flag"
	"fmt"
	"hash/crc32"
	"io"
	"log"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
)

// The peer naive gives an upper bound for replicated queues: it has no election, no recovery and no indexes. The leader collects the
// requests that arrive while the previous batch is being written. It appends them to its log with one write and fdatasync, while two
// followers do the same, and responds when it and one follower have the batch. Receives are served from memory; an ack is 8 bytes in
// the same log. Producers use HTTP (naive_http.go) or frames, and consumers use HTTP.
//
// Frames in both directions: u32 length, u8 kind, payload.
const (
	kPut  = 1 // u64 request, body      -> kDone: u64 request …
	kAck  = 2 // u64 request, u64 id; only in the log
	kDone = 3
	kLog  = 4 // leader to follower: a batch of the log -> kDone (empty)
	kZero = 5 // forget everything -> kDone (empty)
)

func readFrame(r *bufio.Reader) (kind byte, p []byte, err error) {
	var h [5]byte
	if _, err = io.ReadFull(r, h[:]); err != nil {
		return
	}
	p = make([]byte, binary.LittleEndian.Uint32(h[:]))
	_, err = io.ReadFull(r, p)
	return h[4], p, err
}

func frame(b []byte, kind byte, parts ...[]byte) []byte {
	n := 0
	for _, p := range parts {
		n += len(p)
	}
	b = binary.LittleEndian.AppendUint32(b, uint32(n))
	b = append(b, kind)
	for _, p := range parts {
		b = append(b, p...)
	}
	return b
}

func u64(v uint64) []byte { return binary.LittleEndian.AppendUint64(nil, v) }

type naiveOp struct {
	c    *naiveConn
	kind byte
	p    []byte
}

type naiveConn struct {
	net.Conn
	mu  sync.Mutex
	out []byte // the response to the waiting HTTP request; nil on a connection with frames
}

type naiveMsg struct {
	id   uint64
	body []byte
}

type naiveNode struct {
	mu             sync.Mutex
	cond           *sync.Cond
	ops            []naiveOp
	ready          []naiveMsg
	held           map[uint64][]byte
	waiting        []*naiveConn
	nextID         uint64
	log            *os.File
	size           int64
	seg            int
	dir            string
	acks           chan struct{}
	followerQueues []chan []byte
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// append writes to the log; a new file every 256 MiB, the last two are kept.
func (n *naiveNode) append(b []byte) {
	if n.log == nil || n.size > 256<<20 {
		if n.log != nil {
			n.log.Close()
			os.Remove(filepath.Join(n.dir, fmt.Sprint("log", n.seg-2)))
		}
		n.seg++
		f, err := os.Create(filepath.Join(n.dir, fmt.Sprint("log", n.seg)))
		if err != nil {
			log.Fatal(err)
		}
		n.log, n.size = f, 0
	}
	n.size += int64(len(b))
	if _, err := n.log.Write(b); err != nil {
		log.Fatal(err)
	}
	if err := syscall.Fdatasync(int(n.log.Fd())); err != nil {
		log.Fatal(err)
	}
}

// commitLoop is the leader's writer.
func (n *naiveNode) commitLoop() {
	var buf []byte
	for {
		n.mu.Lock()
		for len(n.ops) == 0 {
			n.cond.Wait()
		}
		ops := n.ops
		n.ops = nil
		n.mu.Unlock()

		buf = make([]byte, 0, len(buf)+4096) // followers may still be sending the last one
		for _, o := range ops {
			buf = binary.LittleEndian.AppendUint32(buf, uint32(len(o.p)))
			buf = binary.LittleEndian.AppendUint32(buf, crc32.Checksum(o.p, castagnoli))
			buf = append(buf, o.kind)
			buf = append(buf, o.p...)
		}
		for _, c := range n.followerQueues {
			c <- buf
		}
		n.append(buf)
		if len(n.followerQueues) > 0 {
			<-n.acks
		}

		conns := map[*naiveConn][]byte{}
		n.mu.Lock()
		for _, o := range ops {
			switch o.kind {
			case kPut:
				n.nextID++
				n.ready = append(n.ready, naiveMsg{n.nextID, o.p[8:]})
			case kAck:
				for p := o.p[8:]; len(p) > 0; p = p[8:] {
					delete(n.held, binary.LittleEndian.Uint64(p))
				}
			}
			conns[o.c] = append(conns[o.c], o.p[:8]...)
		}
		var wake []*naiveConn
		for len(n.ready) > 0 && len(n.waiting) > 0 {
			c := n.waiting[0]
			n.waiting = n.waiting[1:]
			c.out = n.take()
			wake = append(wake, c)
		}
		n.mu.Unlock()
		for c, ids := range conns {
			if c.out != nil {
				c.write(c.out)
			} else {
				c.write(frame(nil, kDone, ids))
			}
		}
		for _, c := range wake {
			c.write(c.out)
		}
	}
}

func (c *naiveConn) write(b []byte) {
	c.mu.Lock()
	c.Write(b)
	c.mu.Unlock()
}

// followers starts a goroutine for each follower, which sends it the batches in order. The first follower to acknowledge a batch
// sends a value on n.acks.
func (n *naiveNode) followers(addrs []string) {
	if len(addrs) == 0 {
		return
	}
	n.acks = make(chan struct{})
	var got [2]atomic.Int64
	var committed atomic.Int64
	for i, a := range addrs {
		c, err := net.Dial("tcp", a)
		if err != nil {
			log.Fatal(err)
		}
		ch := make(chan []byte, 64)
		n.followerQueues = append(n.followerQueues, ch)
		go func() {
			r := bufio.NewReader(c)
			var h [5]byte
			for b := range ch {
				binary.LittleEndian.PutUint32(h[:], uint32(len(b)))
				h[4] = kLog
				v := net.Buffers{h[:], b}
				if _, err := v.WriteTo(c); err != nil {
					log.Fatal(err)
				}
				if _, _, err := readFrame(r); err != nil {
					log.Fatal(err)
				}
				k := got[i].Add(1)
				if committed.CompareAndSwap(k-1, k) {
					n.acks <- struct{}{}
				}
			}
		}()
	}
}

// propose adds a request to the next batch of the log.
func (n *naiveNode) propose(o naiveOp) {
	n.mu.Lock()
	n.ops = append(n.ops, o)
	n.mu.Unlock()
	n.cond.Signal()
}

func (n *naiveNode) serve(nc net.Conn) {
	c := &naiveConn{Conn: nc}
	defer c.Close()
	r := bufio.NewReaderSize(nc, 1<<18)
	for {
		kind, p, err := readFrame(r)
		if err != nil {
			return
		}
		switch kind {
		case kPut:
			n.propose(naiveOp{c, kind, p})
		case kLog:
			n.append(p)
			c.write(frame(nil, kDone))
		case kZero:
			n.mu.Lock()
			n.ready, n.held, n.waiting = nil, map[uint64][]byte{}, nil
			n.mu.Unlock()
			c.write(frame(nil, kDone))
		}
	}
}

// naiveMain is "bench naive-node".
func naiveMain(args []string) {
	fs := flag.NewFlagSet("naive-node", flag.ExitOnError)
	listen := fs.String("listen", "127.0.0.1:7001", "address")
	http := fs.String("http", "127.0.0.1:7002", "address for HTTP")
	leader := fs.String("leader", "", "the leader's address for HTTP, to which a follower forwards requests")
	dir := fs.String("dir", ".", "folder of the log")
	follow := fs.String("followers", "", "addresses of the followers; makes this node the leader")
	fs.Parse(args)
	n := &naiveNode{dir: *dir, held: map[uint64][]byte{}}
	n.cond = sync.NewCond(&n.mu)
	if *follow != "" {
		n.followers(strings.Split(*follow, ","))
	}
	go n.commitLoop()
	serveHTTP := n.serveHTTP
	if *leader != "" {
		serveHTTP = func(c net.Conn) { forward(c, *leader) }
	}
	go acceptAll(*http, serveHTTP)
	acceptAll(*listen, n.serve)
}

func acceptAll(addr string, serve func(net.Conn)) {
	l, err := net.Listen("tcp", addr)
	check(err)
	for {
		c, err := l.Accept()
		check(err)
		go serve(c)
	}
}
