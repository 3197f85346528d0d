package seed

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/mdlayher/socket"
	"golang.org/x/sys/unix"
	"gopkg.in/yaml.v3"
)

// Dialer connects to VMware's remote procedure call interface (RPCI).
type Dialer func(context.Context) (io.ReadWriteCloser, error)

// DialVMware is the [Dialer] of a machine under VMware. The kernel needs the module
// vmw_vsock_vmci_transport for it.
func DialVMware(ctx context.Context) (io.ReadWriteCloser, error) {
	const rpciPort = 976
	c, err := socket.Socket(unix.AF_VSOCK, unix.SOCK_STREAM, 0, "vsock", nil)
	if err != nil {
		return nil, err
	}
	// The hypervisor takes a source port below 1024 as proof of a privileged process.
	err = unix.EADDRINUSE
	for port := uint32(1023); port > 0 && errors.Is(err, unix.EADDRINUSE); port-- {
		err = c.Bind(&unix.SockaddrVM{CID: unix.VMADDR_CID_ANY, Port: port})
	}
	if err == nil {
		_, err = c.Connect(ctx, &unix.SockaddrVM{CID: unix.VMADDR_CID_HYPERVISOR, Port: rpciPort})
	}
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// FromVMware reads guestinfo.userdata and guestinfo.metadata.
func FromVMware(ctx context.Context, dial Dialer) (Seed, error) {
	s := Seed{Source: "VMware's guestinfo"}
	for _, part := range []struct {
		key string
		add func(string, []byte)
	}{{key: "guestinfo.userdata", add: s.addUserData}, {key: "guestinfo.metadata", add: s.addVMwareMetadata}} {
		value, err := guestInfo(ctx, dial, part.key)
		var encoding []byte
		if err == nil && len(value) > 0 {
			encoding, err = guestInfo(ctx, dial, part.key+".encoding")
		}
		if err != nil {
			return s, fmt.Errorf("read %s: %w", part.key, err)
		}
		if value, err = decodeAs(string(encoding), value); err == nil {
			part.add(part.key, value)
		}
		s.warn(part.key, err)
	}
	return s, nil
}

func (s *Seed) addVMwareMetadata(part string, text []byte) {
	var meta struct {
		Common   metaData `yaml:",inline"`
		Network  yaml.Node
		Encoding string `yaml:"network.encoding"`
	}
	text, err := unwrap(text)
	if err == nil {
		err = decodeYAML(text, &meta)
	}
	s.warn(part, err)
	s.offerHostname(meta.Common.LocalHostname, meta.Common.Hostname)
	s.addEmbeddedNetwork(part+": network", &meta.Network, meta.Encoding)
}

// addEmbeddedNetwork takes a network-config that is a value of another document: a
// mapping, or a text in an encoding.
func (s *Seed) addEmbeddedNetwork(part string, value *yaml.Node, encoding string) {
	var text []byte
	var err error
	switch {
	case value.Kind == yaml.MappingNode:
		text, err = yaml.Marshal(value)
	case value.ShortTag() == "!!str":
		text, err = decodeAs(encoding, []byte(value.Value))
	}
	s.warn(part, err)
	if err == nil {
		s.addNetwork(part, text, parseNetworkConfig)
	}
}

// guestInfo returns nil for a key that is not set.
func guestInfo(ctx context.Context, dial Dialer, key string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	c, err := dial(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { _ = c.Close() }()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	if _, err = c.Write(packet("info-get " + key)); err != nil {
		return nil, err
	}
	answer, err := readPacket(c)
	if value, ok := bytes.CutPrefix(answer, []byte("1 ")); ok {
		return value, nil
	}
	return nil, err
}

// A packet is its length and a list of entries: a type, a field and a value. All numbers
// are big-endian and have 32 bits.
const (
	typeInt64    = 1 // the low half, then the high half
	typeString   = 2 // the length, then the bytes
	fieldKind    = 1
	fieldPayload = 2
	kindData     = 1
)

func packet(payload string) []byte {
	var b []byte
	size := uint32(len(payload))
	for _, v := range []uint32{7*4 + size, typeInt64, fieldKind, kindData, 0, typeString, fieldPayload, size} {
		b = binary.BigEndian.AppendUint32(b, v)
	}
	return append(b, payload...)
}

// readPacket returns the payload of the next packet.
func readPacket(r io.Reader) ([]byte, error) {
	var size uint32
	if err := binary.Read(r, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	if size > maxSize {
		return nil, fmt.Errorf("it is larger than %d bytes", maxSize)
	}
	b := make([]byte, size)
	if _, err := io.ReadFull(r, b); err != nil {
		return nil, err
	}
	for len(b) >= 12 {
		kind := binary.BigEndian.Uint32(b)
		field := binary.BigEndian.Uint32(b[4:])
		// For a string, the third word is the length of the bytes that follow.
		remaining := binary.BigEndian.Uint32(b[8:])
		b = b[12:]
		if kind == typeInt64 {
			remaining = 4 // the third word was the low half, and the high half follows
		}
		known := kind == typeInt64 || kind == typeString
		if !known || remaining > uint32(len(b)) {
			break
		}
		if kind == typeString && field == fieldPayload {
			return bytes.TrimSuffix(b[:remaining], []byte{0}), nil
		}
		b = b[remaining:]
	}
	return nil, errors.New("the hypervisor's response has no payload")
}
