package images

import (
	"bufio"
	"context"
	"errors"
	"io"

	"skep/exec/layers"
	"skep/exec/room"
)

// earlyLimit returns the size of the largest tar that is unpacked early. That space is wasted if the store turns out to
// have the layer already, so it must not be missed.
func earlyLimit(dir string) int64 {
	const least, partOfFree = 64 << 20, 10
	disk, _ := room.Measure(dir) // then it has no free space
	return max(least, (disk.Free-disk.Margin())/partOfFree)
}

// earlyUnpack unpacks the tar of a new layer while that is still being written. With many small files both take about as
// long, so this halves the time. It is only a shortcut: if it fails, or the tar is too large, it discards the rest, and
// the layer is unpacked from its blob afterwards.
type earlyUnpack struct {
	pipe     *io.PipeWriter
	buffered *bufio.Writer
	// left is how many more bytes may be unpacked.
	left int64
	// result gets nil if the unpacking has failed.
	result chan *layers.Staged
}

func startEarlyUnpack(ctx context.Context, store *layers.Store, limit int64) *earlyUnpack {
	reader, writer := io.Pipe()
	e := &earlyUnpack{pipe: writer, buffered: bufio.NewWriterSize(writer, layerBuffer), left: limit, result: make(chan *layers.Staged)}
	go func() {
		staged, err := store.Stage(ctx, reader)
		_ = reader.CloseWithError(err) // further writes must not block
		e.result <- staged
	}()
	return e
}

// Write never fails.
func (e *earlyUnpack) Write(p []byte) (int, error) {
	if e.left -= int64(len(p)); e.left < 0 {
		_ = e.pipe.CloseWithError(errors.New("the layer is too large to unpack early"))
	}
	_, _ = e.buffered.Write(p) // it fails only if the pipe is closed, and then Stage fails too
	return len(p), nil
}

// finish returns the unpacked layer, or nil. writeErr is the error with which writing the tar has failed, if any.
func (e *earlyUnpack) finish(writeErr error) *layers.Staged {
	_ = e.buffered.Flush() // as in Write
	_ = e.pipe.CloseWithError(writeErr)
	return <-e.result
}
