package shim

/*
#cgo CFLAGS: -O2 -Wall -Wextra
#include "shim.h"
*/
import "C"

import (
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"

	"skep/store/durable"
)

// Variable names the environment variable that makes a process a shim. A
// creator still has it: its children must be given an environment of their own.
const Variable = C.SHIM_VARIABLE

// Creating reports whether this process was started to create a container.
func Creating() bool { return C.skep_creator != 0 }

// Creator has the open files of a creator. With a terminal these are Console, and Stdin, Stdout and
// Stderr are nil.
type Creator struct {
	Stdin, Stdout, Stderr, Console *os.File
	job, sync                      *os.File
}

// NewCreator returns the files that a creator has from Start. It is called once.
func NewCreator(terminal bool) *Creator {
	c := &Creator{
		job:  os.NewFile(C.CREATOR_JOB, "job"),
		sync: os.NewFile(C.CREATOR_SYNC, "sync"),
	}
	if terminal {
		c.Console = os.NewFile(C.CREATOR_CONSOLE, "console")
		return c
	}
	c.Stdin = os.NewFile(C.CREATOR_STDIN, "stdin")
	c.Stdout = os.NewFile(C.CREATOR_STDOUT, "stdout")
	c.Stderr = os.NewFile(C.CREATOR_STDERR, "stderr")
	return c
}

// ReadJob returns the job that was passed to Start.
func ReadJob() ([]byte, error) {
	f, err := os.Open("/proc/self/fd/" + strconv.Itoa(C.CREATOR_JOB))
	if err != nil {
		return nil, fmt.Errorf("read job: %w", err)
	}
	defer f.Close()
	b, err := io.ReadAll(f)
	if err != nil {
		return nil, fmt.Errorf("read job: %w", err)
	}
	return b, nil
}

// Created reports the container's process: first to the shim by the file "pid", which must exist
// before the process becomes the shim's child, then to the node.
func (c *Creator) Created(runDir string, pid int) error {
	if err := durable.ReplaceVolatile(runDir+"/pid", []byte(strconv.Itoa(pid))); err != nil {
		return fmt.Errorf("write pid: %w", err)
	}
	// If the node has ended, the container runs all the same.
	_, _ = fmt.Fprintf(c.sync, "p%d", pid)
	return nil
}

// Failed reports to the node why the container was not created.
func (c *Creator) Failed(err error) {
	text := "e" + err.Error()
	if len(text) > maxSync { // without the rest of a character that was cut
		text = strings.ToValidUTF8(text[:maxSync], "")
	}
	_, _ = c.sync.WriteString(text) // if the node has ended, the error is lost
}

// maxSync is the most that a pipe takes in one write.
const maxSync = 4096
