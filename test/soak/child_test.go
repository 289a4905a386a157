package main

import (
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"syscall"
	"testing"
)

// TestMain lets the test binary stand in for the commands of a soak test, with the arguments "child" and an action.
func TestMain(m *testing.M) {
	if len(os.Args) < 3 || os.Args[1] != "child" {
		os.Exit(m.Run())
	}
	switch os.Args[2] {
	case "print":
		fmt.Println(strings.Join(append(os.Args[3:], os.Environ()...), "\n"))
		os.Exit(0)
	case "fail":
		os.Exit(3)
	case "spawn":
		attributes := os.ProcAttr{
			Files: []*os.File{os.Stdin, os.Stdout, os.Stderr}, Sys: &syscall.SysProcAttr{Setpgid: runtime.GOOS == "linux"},
		}
		if _, err := os.StartProcess(os.Args[0], []string{os.Args[0], "child", "hang"}, &attributes); err != nil {
			panic(err)
		}
	case "hang":
		signal.Ignore(os.Interrupt)
		fmt.Println("started")
	}
	terminated := make(chan os.Signal, 1)
	signal.Notify(terminated, syscall.SIGTERM)
	<-terminated
}
