package stdio

import "io"

// Streams connect a client with a process that it is attached to. Nil means not attached.
// They are closed by their owner, not by the functions that take them.
type Streams struct {
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	// DetachKeys end the attachment when they are typed; empty means the
	// client's keys are passed on untouched.
	DetachKeys []byte
	// Attached, if set, is called once, before anything is written to the
	// streams and when all that the process writes from then on will be: a
	// client that starts the container afterwards misses nothing.
	Attached func()
}
