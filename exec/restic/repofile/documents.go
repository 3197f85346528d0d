package repofile

import (
	"time"

	"github.com/restic/chunker"
)

// Config is the file config.
type Config struct {
	// Version is 1, or 2 for a repository with compression.
	Version    int         `json:"version"`
	ID         string      `json:"id"`
	Polynomial chunker.Pol `json:"chunker_polynomial"`
}

// NewConfig returns the configuration of a new repository.
func NewConfig() (Config, error) {
	polynomial, err := chunker.RandomPolynomial()
	return Config{Version: 2, ID: ID(random(len(ID{}))).String(), Polynomial: polynomial}, err
}

// Index is a file in index.
type Index struct {
	Packs []Pack `json:"packs"`
}

// Pack lists the blobs of a file in data.
type Pack struct {
	ID    ID     `json:"id"`
	Blobs []Blob `json:"blobs"`
}

// BlobType tells the contents of files from the lists of directories. A pack has only one type.
type BlobType string

// The types.
const (
	Data BlobType = "data"
	Tree BlobType = "tree"
)

// Blob says where a blob is in its pack.
type Blob struct {
	ID     ID       `json:"id"`
	Type   BlobType `json:"type"`
	Offset uint32   `json:"offset"`
	Length uint32   `json:"length"`
	// Uncompressed is the length of the plain text, or 0 if the blob is not compressed.
	Uncompressed uint32 `json:"uncompressed_length,omitempty"`
}

// Snapshot is a file in snapshots.
type Snapshot struct {
	Time     time.Time `json:"time"`
	Parent   ID        `json:"parent,omitzero"`
	Tree     ID        `json:"tree"`
	Paths    []string  `json:"paths"`
	Hostname string    `json:"hostname,omitempty"`
	Tags     []string  `json:"tags,omitempty"`
	// Summary is nil in the snapshots of restic before 0.17.
	Summary *Summary `json:"summary,omitempty"`
}

// Summary has the figures of a snapshot.
type Summary struct {
	Files int64 `json:"total_files_processed"`
	Size  int64 `json:"total_bytes_processed"`
	Added int64 `json:"data_added_packed"`
}

// Lock is a file in locks.
type Lock struct {
	Time      time.Time `json:"time"`
	Exclusive bool      `json:"exclusive"`
	Hostname  string    `json:"hostname"`
	Username  string    `json:"username"`
	PID       int       `json:"pid"`
	// Space names the boot and the namespace in which PID is valid. restic ignores it.
	Space string `json:"skep_pid_space,omitempty"`
}
