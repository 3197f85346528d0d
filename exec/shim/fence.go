package shim

/*
#include "shim.h"
*/
import "C"

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// A node that is cut off must stop writing to a volume before another node takes it over, even if the node's own process
// is not running. So each container's shim kills its container when the volume's lease ends (package net/lease). That is
// called fencing. The node and the shim communicate through two files in the container's run directory: "fence" lists
// the files with the deadlines, and the shim creates "fenced" when it kills the container.

// ErrNoFence is the error for a shim that does not say that it watches its deadlines.
var ErrNoFence = errors.New("the container's shim does not support volume leases")

// Fence tells the shim that is about to start in a run directory which deadline files to watch. Each file, while it
// exists, has a time of CLOCK_BOOTTIME in nanoseconds, as a decimal number. If none exists at the start, the shim looks
// at them only after [Watch].
func Fence(runDir string, files []string) error {
	var lines strings.Builder
	for _, file := range files {
		// The shim keeps the run directory open, and so finds the file wherever that is mounted.
		path, err := filepath.Rel(runDir, file)
		if err != nil {
			return fmt.Errorf("fence shim: %w", err)
		}
		lines.WriteString(path + "\n")
	}
	if lines.Len() == 0 {
		return nil
	}
	return os.WriteFile(filepath.Join(runDir, "fence"), []byte(lines.String()), 0o600)
}

// Watches reports whether a file is among those of [Fence].
func Watches(runDir, file string) bool {
	lines, _ := os.ReadFile(filepath.Join(runDir, "fence")) // most containers have none
	path, err := filepath.Rel(runDir, file)
	return err == nil && strings.Contains("\n"+string(lines), "\n"+path+"\n")
}

// Watch asks a running shim to begin watching the files of [Fence]. It returns when the shim has confirmed that, or its
// container has ended.
func Watch(ctx context.Context, runDir string) error {
	conn, err := Dial(runDir)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	// Shims outlive upgrades. One without this file cannot fence, and would not answer.
	if _, err = os.Stat(filepath.Join(runDir, "fence")); err != nil {
		return ErrNoFence
	}
	if err = conn.send(C.PKT_FENCE, nil); err == nil {
		_, _, err = conn.Read()
	}
	if err != nil {
		return fmt.Errorf("ask shim: %w", err)
	}
	return nil
}

// Fenced reports whether the shim of a run directory has killed its process at a deadline.
func Fenced(runDir string) bool {
	_, err := os.Lstat(filepath.Join(runDir, "fenced"))
	return err == nil
}
