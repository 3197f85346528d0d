package procs

import (
	"context"
	"errors"
	"fmt"
	"io"

	"skep/exec/shim"
	"skep/exec/stdio"
)

// WantedOutput returns which of a process's outputs a client reads.
func WantedOutput(s stdio.Streams) (w shim.Want) {
	if s.Stdout != nil {
		w |= shim.WantStdout
	}
	if s.Stderr != nil {
		w |= shim.WantStderr
	}
	return w
}

// ShimStream copies data between a client and a process until one of them ends, or ctx does.
// With closeStdin, the end of the client's input closes the process's stdin.
func ShimStream(ctx context.Context, conn *shim.Conn, s stdio.Streams, closeStdin bool) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	if s.Stdin != nil {
		// It ends when the client's end of the stream is closed, which its
		// owner does after we return.
		go func() {
			_, err := io.Copy(conn, stdio.Detachable(s.Stdin, s.DetachKeys))
			switch {
			case errors.Is(err, stdio.ErrDetached):
				cancel(stdio.ErrDetached)
			case closeStdin:
				_ = conn.CloseStdin() // the process may have ended
			}
		}()
	}
	for {
		kind, data, err := conn.Read()
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err != nil, kind == shim.Ended:
			return nil
		}
		to := s.Stdout
		if kind == shim.Stderr {
			to = s.Stderr
		}
		if to == nil {
			continue
		}
		if _, err := to.Write(data); err != nil {
			return fmt.Errorf("write to client: %w", err)
		}
	}
}
