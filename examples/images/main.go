// Program images processes pictures with several workers. Each request in a queue names a picture in the storage, the operation, and
// the key for the result. The workers announce the results in a second queue.
//
// Some jobs take longer than the visibility timeout, so the Consumer extends the message's lock while the worker lives. Some workers
// die in the middle of a job. Their messages are delivered to another worker when the lock expires. In the end every picture has the
// correct result, even if a node of the service fails during the run.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"image"
	"image/color"
	"image/png"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/examples/internal/demo"
)

const (
	pictures = 60
	workers  = 6
	lock     = 2 * time.Second
	longWork = 3 * time.Second // longer than the lock
)

// job is one request.
type job struct {
	Picture   string `json:"picture"`   // key in the storage
	Operation string `json:"operation"` // "mirror" or "invert"
	Result    string `json:"result"`    // key in the storage
	Long      bool   `json:"long"`      // the job takes longWork
}

// storage holds pictures as PNG files by their keys.
type storage struct {
	mu    sync.Mutex
	files map[string][]byte
}

func (s *storage) put(key string, picture image.Image) error {
	var b bytes.Buffer
	if err := png.Encode(&b, picture); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.files[key] = b.Bytes()
	return nil
}

func (s *storage) get(key string) (image.Image, error) {
	s.mu.Lock()
	file, ok := s.files[key]
	s.mu.Unlock()
	if !ok {
		return nil, fmt.Errorf("no picture %q", key)
	}
	return png.Decode(bytes.NewReader(file))
}

func main() { demo.Main(scenario) }

func scenario(ctx context.Context, d *demo.Demo) error {
	requests, err := d.MakeQueue(ctx, "images-requests", client.Settings{VisibilityTimeout: new(lock)})
	if err != nil {
		return err
	}
	results, err := d.MakeQueue(ctx, "images-results", client.Settings{VisibilityTimeout: new(lock)})
	if err != nil {
		return err
	}
	shop := &workshop{store: &storage{files: map[string][]byte{}}, requests: requests, results: results}
	jobs, err := shop.submitJobs(ctx)
	if err != nil {
		return err
	}
	working, stop := context.WithCancel(ctx)
	defer stop()
	var wg sync.WaitGroup
	for range workers {
		wg.Go(func() { shop.runWorkers(working) })
	}
	err = shop.collect(ctx, jobs)
	stop()
	wg.Wait()
	if err != nil {
		return err
	}
	return shop.check(jobs)
}

// workshop holds the storage, the queues and the counters that the workers share.
type workshop struct {
	tries             atomic.Int64
	store             *storage
	requests, results *client.Queue

	mu     sync.Mutex
	deaths int
}

// submitJobs puts the pictures into the storage and the requests into the queue.
func (w *workshop) submitJobs(ctx context.Context) ([]job, error) {
	var jobs []job
	p := w.requests.NewProducer(client.ProducerOptions{})
	for i := range pictures {
		j := job{Picture: fmt.Sprintf("in/%d", i), Operation: []string{"mirror", "invert"}[i%2], Result: fmt.Sprintf("out/%d", i), Long: i%10 == 0}
		jobs = append(jobs, j)
		if err := w.store.put(j.Picture, paint(i)); err != nil {
			return nil, err
		}
		body, err := json.Marshal(j)
		if err != nil {
			return nil, err
		}
		if _, err := p.SendAsync(ctx, string(body)); err != nil {
			return nil, err
		}
	}
	return jobs, p.Close(ctx)
}

// paint creates a different picture for each n.
func paint(n int) image.Image {
	picture := image.NewGray(image.Rect(0, 0, 16, 16))
	for x := range 16 {
		for y := range 16 {
			picture.SetGray(x, y, color.Gray{Y: uint8(n*7 + x*13 + y)})
		}
	}
	return picture
}

var errDead = errors.New("the worker has died")

// runWorkers runs one worker at a time, and starts a new worker whenever the previous one dies.
func (w *workshop) runWorkers(ctx context.Context) {
	for ctx.Err() == nil {
		life, die := context.WithCancelCause(ctx)
		_ = w.requests.Consume(life, func(ctx context.Context, m *client.Message) error {
			err := w.work(ctx, m)
			if errors.Is(err, errDead) {
				w.mu.Lock()
				w.deaths++
				w.mu.Unlock()
				die(errDead)
			}
			return err
		}, client.ConsumerOptions{Concurrency: 1, Prefetch: -1, Wait: time.Second, RetryDelay: func(*client.Message, error) time.Duration { return -1 }})
		die(nil)
	}
}

// work does one job and announces its result. In one of eight attempts the worker dies before it finishes.
func (w *workshop) work(ctx context.Context, m *client.Message) error {
	var j job
	if err := json.Unmarshal([]byte(m.Body), &j); err != nil {
		return err
	}
	if j.Long {
		select {
		case <-time.After(longWork):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	if w.tries.Add(1)%8 == 0 {
		return errDead
	}
	picture, err := w.store.get(j.Picture)
	if err != nil {
		return err
	}
	if err := w.store.put(j.Result, process(picture, j.Operation)); err != nil {
		return err
	}
	_, err = w.results.Send(ctx, j.Result)
	return err
}

// process applies the operation to a picture.
func process(picture image.Image, operation string) image.Image {
	size := picture.Bounds()
	out := image.NewGray(size)
	for x := size.Min.X; x < size.Max.X; x++ {
		for y := size.Min.Y; y < size.Max.Y; y++ {
			gray := color.GrayModel.Convert(picture.At(x, y)).(color.Gray)
			if operation == "mirror" {
				out.SetGray(size.Max.X-1-x, y, gray)
			} else {
				out.SetGray(x, y, color.Gray{Y: 255 - gray.Y})
			}
		}
	}
	return out
}

// collect waits for the announcement of every result. Duplicates are harmless. They occur if a worker died after its announcement,
// or if an announcement could not be deleted.
func (w *workshop) collect(ctx context.Context, jobs []job) error {
	missing := map[string]bool{}
	for _, j := range jobs {
		missing[j.Result] = true
	}
	collecting, all := context.WithCancel(ctx)
	defer all()
	err := w.results.Consume(collecting, func(_ context.Context, m *client.Message) error {
		delete(missing, m.Body)
		if len(missing) == 0 {
			all()
		}
		return nil
	}, client.ConsumerOptions{Concurrency: 1})
	if len(missing) > 0 {
		return fmt.Errorf("%d results are missing: %w", len(missing), err)
	}
	return nil
}

// check compares every stored result with the expected picture.
func (w *workshop) check(jobs []job) error {
	for i, j := range jobs {
		got, err := w.store.get(j.Result)
		if err != nil {
			return err
		}
		want := process(paint(i), j.Operation)
		for x := range 16 {
			for y := range 16 {
				if got.At(x, y) != want.At(x, y) {
					return fmt.Errorf("%s of %s is wrong at %d, %d", j.Operation, j.Picture, x, y)
				}
			}
		}
	}
	if w.deaths == 0 {
		return errors.New("no worker has died, so nothing was shown")
	}
	demo.Logf("%d pictures are processed, though %d workers died at their work", pictures, w.deaths)
	return nil
}
