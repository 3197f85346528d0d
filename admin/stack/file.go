package stack

import "time"

// MaxFile limits the Compose file that a stack keeps, in bytes.
const MaxFile = 256 << 10

// File is the Compose file that a stack keeps. A request to keep one sets only Compose.
type File struct {
	// Compose is the text before variables are replaced. It is empty if the stack has no file.
	Compose  string
	By       string    `json:",omitempty"`
	Deployed time.Time `json:",omitzero"`
	// Since has the services that were created, updated or removed in another way since.
	Since []Step `json:",omitempty"`
	// NotKept says why the swarm keeps no files, or why it did not keep this one.
	NotKept string `json:",omitempty"`
}
