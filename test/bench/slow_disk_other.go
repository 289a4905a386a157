//go:build !linux

package main

import "errors"

func slowDisk(*options) error {
	return errors.New("the subject disk needs the control groups of Linux")
}
