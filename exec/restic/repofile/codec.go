package repofile

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
)

const (
	// maxPlain is the most bytes that are decompressed in one piece.
	maxPlain = 256 << 20
	// compressedDocument is the first byte of a document that is not plain JSON.
	compressedDocument = 2
	window             = 1 << 20
)

// Codec compresses and encrypts for one repository. It may be used concurrently.
type Codec struct {
	*Key
	Config  Config
	encoder *zstd.Encoder
	decoder *zstd.Decoder
}

func newEncoder(w io.Writer, concurrency int) (*zstd.Encoder, error) {
	// Backups share the processors with tasks, and every blob has a hash and a tag already.
	return zstd.NewWriter(w, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderCRC(false),
		zstd.WithWindowSize(window), zstd.WithEncoderConcurrency(concurrency))
}

// NewCodec returns the codec of the repository that has this file config.
func NewCodec(key *Key, config []byte) (*Codec, error) {
	c := &Codec{Key: key}
	plain, ok := key.Open(config)
	if !ok || json.Unmarshal(plain, &c.Config) != nil {
		return nil, Damaged("the repository's config file failed its integrity check")
	}
	if c.Config.Version != 1 && c.Config.Version != 2 {
		return nil, fmt.Errorf("the repository has version %d, but Skep supports only versions 1 and 2", c.Config.Version)
	}
	if c.Config.Polynomial.Deg() != 53 {
		return nil, Damaged("the repository's config file has no valid chunker polynomial")
	}
	var err error
	if c.encoder, err = newEncoder(nil, 2); err != nil {
		return nil, err
	}
	c.decoder, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(2), zstd.WithDecoderMaxMemory(maxPlain))
	return c, err
}

// Compresses tells whether the repository's version allows compression.
func (c *Codec) Compresses() bool { return c.Config.Version > 1 }

// Compress appends the compressed form of plain to dst.
func (c *Codec) Compress(dst, plain []byte) []byte { return c.encoder.EncodeAll(plain, dst) }

// Encode returns the file for an index, a snapshot or a lock.
func (c *Codec) Encode(document any) ([]byte, error) {
	plain, err := json.Marshal(document)
	if err != nil {
		return nil, err
	}
	if c.Compresses() {
		plain = c.Compress([]byte{compressedDocument}, plain)
	}
	return c.Seal(nil, plain), nil
}

// Decode reads a file that Encode or restic has made. The name is for errors.
func (c *Codec) Decode(name string, file []byte, document any) error {
	plain, ok := c.Open(file)
	if !ok || len(plain) == 0 {
		return Damaged("%s failed its integrity check", name)
	}
	var err error
	if plain[0] == compressedDocument {
		plain, err = c.decoder.DecodeAll(plain[1:], nil)
	}
	if err == nil {
		err = json.Unmarshal(plain, document)
	}
	if err != nil {
		return Damaged("%s is invalid: %v", name, err)
	}
	return nil
}

// OpenBlob returns the plain text of a blob, and verifies it.
func (c *Codec) OpenBlob(blob Blob, sealed []byte) ([]byte, error) {
	plain, ok := c.Open(sealed)
	var err error
	if ok && blob.Uncompressed > 0 {
		plain, err = c.decoder.DecodeAll(plain, make([]byte, 0, min(blob.Uncompressed, maxPlain)))
	}
	if !ok || err != nil || Hash(plain) != blob.ID {
		return nil, blob.damaged()
	}
	return plain, nil
}

func (b Blob) damaged() error { return Damaged("the %s blob %s is corrupt", b.Type, b.ID.Short()) }

// StreamBlob is OpenBlob for a blob of any size, such as the list of a huge directory. Such a blob
// is decompressed twice, so that it is verified before it is used.
func (c *Codec) StreamBlob(blob Blob, sealed []byte) (io.ReadCloser, error) {
	if blob.Uncompressed <= 8*window {
		plain, err := c.OpenBlob(blob, sealed)
		return io.NopCloser(bytes.NewReader(plain)), err
	}
	packed, ok := c.Open(sealed)
	if !ok {
		return nil, blob.damaged()
	}
	stream, err := zstd.NewReader(bytes.NewReader(packed), zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(32*window))
	if err != nil {
		return nil, err
	}
	if id, err := hashStream(io.LimitReader(stream, int64(blob.Uncompressed)+1)); err != nil || id != blob.ID {
		stream.Close()
		return nil, blob.damaged()
	}
	return stream.IOReadCloser(), stream.Reset(bytes.NewReader(packed))
}
