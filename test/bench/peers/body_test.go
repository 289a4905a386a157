package main

import (
	"strings"
	"sync"
	"testing"
	"time"
	"unicode/utf8"
)

func TestStampRoundTrip(t *testing.T) {
	b := (&Load{Size: 100}).newBody()
	at := time.Unix(1_800_000_000, 123_456_789)
	stamp(b, 0xfedcba9876543210, 42, at)
	producer, number, sent := readStamp(b)
	if producer != 0xfedcba9876543210 || number != 42 || !sent.Equal(at) {
		t.Errorf("got %x, %d, %v", producer, number, sent)
	}
	if !utf8.Valid(b) {
		t.Errorf("the body is no text: %q", b)
	}
}

// All producers of a run ask for their first bodies at the same time.
func TestConcurrentBodiesHaveOnlyLetters(t *testing.T) {
	l := &Load{Size: 1024}
	var wg sync.WaitGroup
	for range 64 {
		wg.Go(func() {
			if rest := strings.Trim(string(l.newBody()), letters); rest != "" {
				t.Errorf("a body contains %.20q", rest)
			}
		})
	}
	wg.Wait()
}
