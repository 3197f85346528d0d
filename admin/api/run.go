package api

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/moby/moby/api/types/swarm"
)

// "skep stack run" executes one command in a new container like those of a service. The client sends a [RunRequest],
// and the connection then carries frames in both directions: the command's input and output, terminal sizes, pings,
// and at last the exit code. Docker's attach stream would not do, because it has no end mark: a broken connection
// looks like a command that has ended.

// RunRequest is the body of POST /skep/stacks/{name}/services/{service}/run. The reply has the
// status 101, and the connection then is a [RunStream].
type RunRequest struct {
	// Command replaces the arguments of the entrypoint, unless it is empty. Entrypoint replaces the
	// entrypoint and drops its arguments.
	Command, Entrypoint []string `json:",omitempty"`
	// Env has variables as NAME=value, which are added to those of the service.
	Env       []string `json:",omitempty"`
	User, Dir string   `json:",omitempty"`
	// TTY asks for a terminal, whose height and width are Size.
	TTY  bool
	Size [2]uint
	// Write leaves the service's volumes and directories writable.
	Write bool
	// NoInit makes the command the container's first process, unless the service has an init.
	NoInit bool
	// Task stands in for a service that the stack does not run, such as one of an inactive profile. It refers to
	// networks, secrets and configs by name. Logins are for its image.
	Task   *swarm.TaskSpec `json:",omitempty"`
	Logins RegistryLogins  `json:",omitzero"`
}

// RunResult says how a command has ended. With an Error, it has not run or its end was not seen.
type RunResult struct {
	ExitCode int
	Error    string `json:",omitempty"`
}

// ExitCodeOf decodes a frame of the kind [RunEnd] into the command's exit code, or the error that ended the run.
func ExitCodeOf(frame []byte) (int, error) {
	var result RunResult
	if err := json.Unmarshal(frame, &result); err != nil || result.Error == "" {
		return result.ExitCode, err
	}
	return 0, errors.New(result.Error)
}

// RunFrame is the kind of a frame in a [RunStream].
type RunFrame byte

// The kinds. A receiver ignores those that it does not know.
const (
	// RunStdin has input. An empty one ends the input.
	RunStdin RunFrame = iota
	RunStdout
	RunStderr
	// RunNote has a sentence for the user.
	RunNote
	// RunResize has the terminal's height and width, as a JSON array.
	RunResize
	// RunPing is empty. Both sides send one every [RunPingInterval].
	RunPing
	// RunAttached is empty, and says that the container is about to start.
	RunAttached
	// RunEnd has the [RunResult], and is the server's last frame.
	RunEnd
)

const (
	// RunPingInterval is the time between two pings. A side that is not reading, because its input
	// is not taken, learns from a failed ping that the other has gone.
	RunPingInterval = 2 * time.Second
	// RunSilence is how long a side waits for a frame until it gives the other up.
	RunSilence = time.Minute

	maxFrame = 32 << 10
)

// RunStream carries frames in both directions. As in Docker's streams, a frame has a header of
// eight bytes: its kind, three zeros, and its length. The methods that send are safe for concurrent use.
type RunStream struct {
	In  io.Reader
	Out io.Writer

	sending sync.Mutex
}

// Send writes one frame.
func (s *RunStream) Send(kind RunFrame, data []byte) error {
	frame := binary.BigEndian.AppendUint32([]byte{byte(kind), 0, 0, 0}, uint32(len(data)))
	s.sending.Lock()
	defer s.sending.Unlock()
	_, err := s.Out.Write(append(frame, data...))
	return err
}

// SendJSON writes a frame with a value.
func (s *RunStream) SendJSON(kind RunFrame, v any) error {
	data, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return s.Send(kind, data)
}

// Receive reads one frame.
func (s *RunStream) Receive() (RunFrame, []byte, error) {
	var header [8]byte
	if _, err := io.ReadFull(s.In, header[:]); err != nil {
		return 0, nil, err
	}
	size := binary.BigEndian.Uint32(header[4:])
	if size > maxFrame {
		return 0, nil, fmt.Errorf("the command's stream has a frame of %d bytes, but the limit is %d", size, maxFrame)
	}
	data := make([]byte, size)
	_, err := io.ReadFull(s.In, data)
	return RunFrame(header[0]), data, err
}

// Writer returns a writer that sends frames of one kind, and never an empty one.
func (s *RunStream) Writer(kind RunFrame) io.Writer { return frameWriter{s, kind} }

type frameWriter struct {
	stream *RunStream
	kind   RunFrame
}

func (w frameWriter) Write(p []byte) (n int, _ error) {
	for part := range slices.Chunk(p, maxFrame) {
		if err := w.stream.Send(w.kind, part); err != nil {
			return n, err
		}
		n += len(part)
	}
	return n, nil
}

// Ping sends pings until done is closed, or one fails.
func (s *RunStream) Ping(done <-chan struct{}) error {
	tick := time.NewTicker(RunPingInterval)
	defer tick.Stop()
	for {
		select {
		case <-done:
			return nil
		case <-tick.C:
		}
		if err := s.Send(RunPing, nil); err != nil {
			return err
		}
	}
}
