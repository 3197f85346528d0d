// Package localfiles reads many small files of the client's machine, where the system calls take most of the time.
package localfiles

import (
	"os"
	"runtime"
	"slices"
	"syscall"

	"golang.org/x/sync/errgroup"
)

// Open opens a regular file. Without the flag, Go takes four more system calls to find that it cannot poll the file.
func Open(name string) (*os.File, error) {
	return os.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
}

// Each calls do for each item, on all processors. It returns one of the errors.
func Each[T any](items []T, do func(*T) error) error {
	const batchesPerProcessor = 64 // so that a few large files do not end up in one
	var g errgroup.Group
	processors := runtime.GOMAXPROCS(0)
	g.SetLimit(processors)
	for batch := range slices.Chunk(items, len(items)/(processors*batchesPerProcessor)+1) {
		g.Go(func() error {
			for i := range batch {
				if err := do(&batch[i]); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return g.Wait()
}
