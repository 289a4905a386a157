package main

import (
	"bytes"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

const (
	relayChunkBytes = 256 << 10
	relayChunks     = 256 // in transit in each direction of a connection; then the relay stops reading
)

// relay forwards TCP connections on the loopback interface, adds a round trip time, and counts the round trips. A round
// trip is what a client writes on a connection until the next response, so concurrent connections each count their own.
type relay struct {
	listener   net.Listener
	to         string
	delay      time.Duration // in each direction
	roundTrips *atomic.Int64

	stop    context.CancelFunc
	running sync.WaitGroup
}

func startRelay(to string, roundTrip time.Duration, roundTrips *atomic.Int64) (*relay, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	r := &relay{listener: listener, to: to, delay: roundTrip / 2, roundTrips: roundTrips, stop: stop}
	r.running.Go(func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			r.running.Go(func() { r.serve(ctx, near) })
		}
	})
	return r, nil
}

func (r *relay) address() string { return r.listener.Addr().String() }

func (r *relay) close() {
	r.listener.Close()
	r.stop()
	r.running.Wait()
}

// serve forwards a connection until one side or the relay closes.
func (r *relay) serve(ctx context.Context, near net.Conn) {
	defer near.Close()
	far, err := net.Dial("tcp", r.to)
	if err != nil {
		return
	}
	ctx, end := context.WithCancel(ctx)
	var asking atomic.Bool
	var directions sync.WaitGroup
	directions.Go(func() {
		defer end()
		r.forward(near, far, func() {
			if !asking.Swap(true) {
				r.roundTrips.Add(1)
			}
		})
	})
	directions.Go(func() {
		defer end()
		r.forward(far, near, func() { asking.Store(false) })
	})
	<-ctx.Done()
	near.Close()
	far.Close()
	directions.Wait()
}

// forward copies one direction until from ends, and calls onRead for each chunk. The delays of the chunks overlap, so
// they do not limit the bandwidth.
func (r *relay) forward(from, to net.Conn, onRead func()) {
	type chunk struct {
		data []byte
		due  time.Time
	}
	chunks := make(chan chunk, relayChunks)
	var writer sync.WaitGroup
	defer writer.Wait()
	defer close(chunks)
	writer.Go(func() {
		for c := range chunks {
			pause(context.Background(), time.Until(c.due))
			_, _ = to.Write(c.data) // the other direction notices a broken connection
		}
	})
	buffer := make([]byte, relayChunkBytes)
	for {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		onRead()
		if r.delay == 0 {
			_, _ = to.Write(buffer[:n])
		} else {
			chunks <- chunk{bytes.Clone(buffer[:n]), time.Now().Add(r.delay)}
		}
	}
}
