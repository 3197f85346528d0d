//go:build !linux

package program

import (
	"context"
	"errors"
)

var (
	builtVersion = "dev"     //nolint:gochecknoglobals // the linker can set nothing else
	builtCommit  = "unknown" //nolint:gochecknoglobals // as above
)

var errNeedsLinux = errors.New("a node runs only on Linux: write the OS image for another machine with 'skep image write', and manage that machine from here")

// Version returns the version and the commit of the binary.
func Version() (version, commit string) { return builtVersion, builtCommit }

// Main never takes the process: it is always the command line.
func Main(context.Context) (code int, taken bool) { return 0, false }

// Boot fails, because a node needs Linux.
func Boot(context.Context, string) error { return errNeedsLinux }

// Reset fails like [Boot].
func Reset(context.Context, string) error { return errNeedsLinux }

// SwarmVolumes returns nothing: no node runs here.
func SwarmVolumes(string) []string { return nil }

// Halt fails like [Boot].
func Halt(context.Context, string) error { return errNeedsLinux }
