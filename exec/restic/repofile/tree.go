package repofile

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"hash"
	"io"
	"io/fs"
	"math"
	"strconv"
	"time"
)

// The types of nodes.
const (
	File        = "file"
	Dir         = "dir"
	Symlink     = "symlink"
	BlockDevice = "dev"
	CharDevice  = "chardev"
	FIFO        = "fifo"
	Socket      = "socket"
)

// Node is an entry of a directory. A tree blob is a list of nodes, sorted by name.
type Node struct {
	Name       Name        `json:"name"`
	Type       string      `json:"type"`
	Mode       fs.FileMode `json:"mode,omitempty"`
	ModTime    time.Time   `json:"mtime"`
	AccessTime time.Time   `json:"atime"`
	ChangeTime time.Time   `json:"ctime"`
	UID        uint32      `json:"uid"`
	GID        uint32      `json:"gid"`
	Inode      uint64      `json:"inode,omitempty"`
	// DeviceID is the file system. With Inode it identifies a file that has several Links.
	DeviceID   uint64 `json:"device_id,omitempty"`
	Size       int64  `json:"size,omitempty"`
	Links      uint64 `json:"links,omitempty"`
	LinkTarget string `json:"linktarget,omitempty"`
	// RawLinkTarget replaces a LinkTarget that is not UTF-8.
	RawLinkTarget []byte      `json:"linktarget_raw,omitempty"`
	Attributes    []Attribute `json:"extended_attributes,omitempty"`
	// Device is the number of a device file.
	Device uint64 `json:"device,omitempty"`
	// Content is not nil for a file, even an empty one.
	Content []ID `json:"content"`
	Subtree ID   `json:"subtree,omitzero"`
}

// Attribute is an extended attribute.
type Attribute struct {
	Name string `json:"name"`
	// RawName replaces a Name that is not UTF-8. restic ignores it.
	RawName []byte `json:"skep_name_raw,omitempty"`
	Value   []byte `json:"value"`
}

// Name is a file's name. It is stored with Go's escapes, so it need not be UTF-8.
type Name string

// MarshalText implements [encoding.TextMarshaler].
func (n Name) MarshalText() ([]byte, error) {
	quoted := strconv.AppendQuote(nil, string(n))
	return quoted[1 : len(quoted)-1], nil
}

// UnmarshalText implements [encoding.TextUnmarshaler].
func (n *Name) UnmarshalText(text []byte) error {
	name, err := strconv.Unquote(`"` + string(text) + `"`)
	*n = Name(name)
	return err
}

// TreeWriter encodes a tree blob. It compresses a large one as it grows.
type TreeWriter struct {
	compresses bool
	data       bytes.Buffer
	// out leads to data, through compressor if there is one.
	out        io.Writer
	compressor io.WriteCloser
	sum        hash.Hash
	length     int64
}

// NewTreeWriter begins an empty tree.
func (c *Codec) NewTreeWriter() *TreeWriter {
	w := &TreeWriter{compresses: c.Compresses(), sum: sha256.New()}
	w.out = &w.data
	return w
}

const treeStart = `{"nodes":[`

// Add appends a node.
func (w *TreeWriter) Add(node *Node) error {
	text, err := json.Marshal(node)
	if err != nil {
		return err
	}
	before := ","
	if w.length == 0 {
		before = treeStart
	}
	return errors.Join(w.write([]byte(before)), w.write(text))
}

func (w *TreeWriter) write(text []byte) (err error) {
	if w.compresses && w.compressor == nil && w.length > window {
		plain := w.data.Bytes()
		w.data = bytes.Buffer{}
		if w.compressor, err = newEncoder(&w.data, 1); err != nil {
			return err
		}
		w.out = w.compressor
		if _, err = w.out.Write(plain); err != nil {
			return err
		}
	}
	if w.length += int64(len(text)); w.length > math.MaxUint32 {
		return errors.New("the directory has too many entries for restic's format")
	}
	w.sum.Write(text)
	_, err = w.out.Write(text)
	return err
}

// Finish returns the blob without a place, and its data. The data is compressed if the blob says so.
func (w *TreeWriter) Finish() (Blob, []byte, error) {
	end := "]}\n"
	if w.length == 0 {
		end = treeStart + end
	}
	err := w.write([]byte(end))
	blob := Blob{ID: ID(w.sum.Sum(nil)), Type: Tree}
	if w.compressor != nil && err == nil {
		blob.Uncompressed = uint32(w.length)
		err = w.compressor.Close()
	}
	return blob, w.data.Bytes(), err
}

// TreeReader decodes a tree blob, one node at a time.
type TreeReader struct {
	io.Closer
	decoder *json.Decoder
	begun   bool
}

// NewTreeReader reads the plain text of a tree blob, and closes it when it is closed.
func NewTreeReader(plain io.ReadCloser) *TreeReader {
	return &TreeReader{Closer: plain, decoder: json.NewDecoder(plain)}
}

// Next returns the next node, or nil after the last.
func (r *TreeReader) Next() (*Node, error) {
	if !r.begun {
		r.begun = true
		for _, want := range []json.Token{json.Delim('{'), "nodes", json.Delim('[')} {
			// Some versions of restic write an empty list as null.
			if got, err := r.decoder.Token(); err != nil || got != want && got != nil {
				return nil, Damaged("a directory record (restic tree) has no list of entries")
			}
		}
	}
	if !r.decoder.More() {
		return nil, nil
	}
	node := new(Node)
	if err := r.decoder.Decode(node); err != nil {
		return nil, Damaged("a tree is invalid: %v", err)
	}
	return node, nil
}
