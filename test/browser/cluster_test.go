package browser

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// cluster is a cmq dev.
type cluster struct {
	t       *testing.T
	binary  string
	dir     string
	address string // of HTTP
	admin   string
	id      string
	secret  string
}

// quoted is a text as JavaScript has it.
func quoted(text string) string {
	b, err := json.Marshal(text)
	if err != nil {
		panic(err) // texts can be written
	}
	return string(b)
}

func start(t *testing.T) *cluster {
	c := &cluster{t: t, dir: t.TempDir(), binary: os.Getenv("CMQ_BINARY")}
	if c.binary == "" {
		c.binary = filepath.Join(c.dir, "cmq")
		build := exec.Command("go", "build", "-o", c.binary, "./cmd/cmq")
		build.Dir = "../.."
		if out, err := build.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	data := filepath.Join(c.dir, "data")
	free := "127.0.0.1:0"
	dev := exec.Command(c.binary, "dev", "--data-dir", data, "--http-addr", free, "--tcp-addr", free, "--peer-addr", free, "--admin-addr", free)
	dev.Stderr = os.Stderr
	if err := dev.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = dev.Process.Signal(os.Interrupt)
		_ = dev.Wait()
	})
	var ports []struct{ HTTP, Admin string }
	c.read(filepath.Join(data, "ports.json"), &ports)
	var key struct{ SecretID, SecretKey string }
	c.read(filepath.Join(data, "dev.json"), &key)
	c.address, c.admin, c.id, c.secret = "http://"+ports[0].HTTP, "http://"+ports[0].Admin, key.SecretID, key.SecretKey
	return c
}

// read waits for a file and reads it.
func (c *cluster) read(path string, into any) {
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		text, err := os.ReadFile(path)
		if err == nil && json.Unmarshal(text, into) == nil {
			return
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			c.t.Fatal(err)
		}
	}
}

// cmq runs a command, as somebody with a terminal would.
func (c *cluster) cmq(args ...string) string {
	c.t.Helper()
	cmd := exec.Command(c.binary, args...)
	cmd.Env = append(os.Environ(), "CMQ_ENDPOINT="+c.address, "CMQ_ADMIN="+c.admin, "CMQ_SECRET_ID="+c.id, "CMQ_SECRET_KEY="+c.secret, "HOME="+c.dir)
	out, err := cmd.CombinedOutput()
	if err != nil {
		c.t.Fatalf("cmq %s: %v: %s", strings.Join(args, " "), err, out)
	}
	return string(out)
}
