package logs

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"crypto/rand"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// A message that does not fit one datagram is sent in chunks.
const (
	gelfDatagram  = 1420
	gelfHeader    = 12
	gelfMaxChunks = 128
)

// gelf sends one message of the Graylog Extended Log Format 1.1.
func (s *Sender) gelf(m *message) error {
	if len(m.Text) == 0 {
		return nil // receivers refuse it
	}
	c := s.container
	fields := map[string]any{
		"version": "1.1", "host": s.host, "short_message": string(m.Text), "level": m.severity(),
		"timestamp": float64(m.Time.UnixMilli()) / 1000, "_tag": s.tag, "_created": c.Created,
		"_container_id": c.ID, "_container_name": strings.TrimPrefix(c.Name, "/"),
		"_image_id": c.Image, "_image_name": c.Config.Image, "_command": strings.Join(append([]string{c.Path}, c.Args...), " "),
	}
	for key, value := range s.attributes {
		fields["_"+strings.TrimPrefix(key, "_")] = value
	}
	b, err := json.Marshal(fields)
	if err != nil {
		return err
	}
	if s.cfg.Receiver.Network == "tcp" {
		return s.write(append(b, 0))
	}
	if b, err = s.compress(b); err != nil {
		return err
	}
	return s.writeChunks(b)
}

// compressor is a writer of gzip or zlib.
type compressor interface {
	io.WriteCloser
	Reset(io.Writer)
}

func (s *Sender) compress(b []byte) (_ []byte, err error) {
	var out bytes.Buffer
	z, reused := s.compressors.Get().(compressor)
	switch {
	case reused:
		z.Reset(&out)
	case s.cfg.Compression == "none":
		return b, nil
	case s.cfg.Compression == "zlib":
		z, err = zlib.NewWriterLevel(&out, s.cfg.Level)
	default:
		z, err = gzip.NewWriterLevel(&out, s.cfg.Level)
	}
	if err != nil {
		return nil, err
	}
	defer s.compressors.Put(z)
	_, err = z.Write(b)
	err = errors.Join(err, z.Close())
	return out.Bytes(), err
}

func (s *Sender) writeChunks(b []byte) error {
	if len(b) <= gelfDatagram {
		return s.write(b)
	}
	chunks := slices.Collect(slices.Chunk(b, gelfDatagram-gelfHeader))
	if len(chunks) > gelfMaxChunks {
		return unix.EMSGSIZE
	}
	id := make([]byte, 8)
	rand.Read(id)
	for i, chunk := range chunks {
		if err := s.write(slices.Concat([]byte{0x1e, 0x0f}, id, []byte{byte(i), byte(len(chunks))}, chunk)); err != nil {
			return err
		}
	}
	return nil
}
