package presence

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"

	"golang.org/x/net/bpf"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
	"golang.org/x/sync/errgroup"

	"skep/net/link"
)

const (
	udpHeaderSize = 8
	// checksumOffset is that of the checksum in the header of UDP. IPv4 needs none.
	checksumOffset = 6
	maxPacket      = 1500
)

// Serve answers questions to a port until ctx ends. states returns the states of all
// containers, by ID, and diskFailed [Answer.DiskFailed].
func Serve(ctx context.Context, port uint16, t link.Tunnel, states func() map[string]State, diskFailed func() bool) error {
	return Listen(ctx, port, t, questionMagic, func(question []byte, reply func([]byte)) {
		if !isQuestion(question) {
			return
		}
		answer := encodeAnswer(question, states())
		if diskFailed() {
			reply(append(slices.Clip(answer), 1))
		}
		reply(answer)
	})
}

// Listen calls take with each datagram to a port that begins with the four bytes of magic, until ctx ends.
// It listens on the machine and in the tunnel. It does not bind the port, whose owner gets the datagram too.
// take may keep both of its arguments.
func Listen(ctx context.Context, port uint16, t link.Tunnel, magic string, take func(data []byte, reply func([]byte))) error {
	l := listener{port: port, magic: magic, take: take}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return t.BothSides(ctx, l.serve4) })
	g.Go(func() error { return l.serve6(ctx) })
	return g.Wait()
}

type listener struct {
	port  uint16
	magic string
	take  func(data []byte, reply func([]byte))
}

func (l listener) serve4(ctx context.Context, side link.Side) error {
	var raw *net.IPConn
	err := side.Open(func() (err error) {
		raw, err = net.ListenIP("ip4:17", nil)
		return err
	})
	if err != nil {
		return fmt.Errorf("open raw socket: %w", err)
	}
	defer raw.Close()
	defer context.AfterFunc(ctx, func() { _ = raw.Close() })()
	conn := ipv4.NewPacketConn(raw)
	const ipHeaderSize = 20 // which the filter sees, unlike that of IPv6
	if err := errors.Join(conn.SetBPF(l.filter(ipHeaderSize)), conn.SetControlMessage(ipv4.FlagDst, true)); err != nil {
		return fmt.Errorf("configure raw socket: %w", err)
	}
	for b := make([]byte, maxPacket); ; {
		n, to, from, err := conn.ReadFrom(b)
		if err != nil {
			return errors.Join(ctx.Err(), err)
		}
		if to != nil {
			l.deliver(b[:n], func(out []byte) { _, _ = conn.WriteTo(out, &ipv4.ControlMessage{Src: to.Dst}, from) }) // it is asked again
		}
	}
}

func (l listener) serve6(ctx context.Context) error {
	raw, err := net.ListenIP("ip6:17", nil)
	if err != nil {
		return nil // the kernel has no IPv6; serve4 reports other causes
	}
	defer raw.Close()
	defer context.AfterFunc(ctx, func() { _ = raw.Close() })()
	conn := ipv6.NewPacketConn(raw)
	if err := errors.Join(conn.SetBPF(l.filter(0)), conn.SetControlMessage(ipv6.FlagDst, true), conn.SetChecksum(true, checksumOffset)); err != nil {
		return fmt.Errorf("configure raw socket: %w", err)
	}
	for b := make([]byte, maxPacket); ; {
		n, to, from, err := conn.ReadFrom(b)
		if err != nil {
			return errors.Join(ctx.Err(), err)
		}
		if to != nil {
			l.deliver(b[:n], func(out []byte) { _, _ = conn.WriteTo(out, &ipv6.ControlMessage{Src: to.Dst}, from) }) // it is asked again
		}
	}
}

// filter lets the kernel drop all datagrams but questions. UDP's header begins at offset.
func (l listener) filter(offset uint32) []bpf.RawInstruction {
	program, _ := bpf.Assemble([]bpf.Instruction{ // which is valid
		bpf.LoadAbsolute{Off: offset + udpHeaderSize, Size: len(l.magic)},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: binary.BigEndian.Uint32([]byte(l.magic)), SkipFalse: 1},
		bpf.RetConstant{Val: maxPacket},
		bpf.RetConstant{Val: 0},
	})
	return program
}

// deliver passes a datagram on without its header, and gives the reply one.
func (l listener) deliver(in []byte, send func([]byte)) {
	if len(in) < udpHeaderSize || binary.BigEndian.Uint16(in[2:]) != l.port {
		return
	}
	from := binary.BigEndian.Uint16(in)
	l.take(slices.Clone(in[udpHeaderSize:]), func(answer []byte) {
		out := make([]byte, udpHeaderSize, udpHeaderSize+len(answer))
		binary.BigEndian.PutUint16(out, l.port)
		binary.BigEndian.PutUint16(out[2:], from)
		binary.BigEndian.PutUint16(out[4:], uint16(udpHeaderSize+len(answer)))
		send(append(out, answer...))
	})
}
