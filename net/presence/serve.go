package presence

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"

	"golang.org/x/net/bpf"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
	"golang.org/x/sync/errgroup"
)

const (
	udpHeaderSize = 8
	// checksumOffset is that of the checksum in the header of UDP. IPv4 needs none.
	checksumOffset = 6
	maxPacket      = 1500
)

// Serve answers questions to a port until ctx ends. states returns the states of all
// containers, by ID.
func Serve(ctx context.Context, port uint16, states func() map[string]State) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return serve4(ctx, port, states) })
	g.Go(func() error { return serve6(ctx, port, states) })
	return g.Wait()
}

func serve4(ctx context.Context, port uint16, states func() map[string]State) error {
	raw, err := net.ListenIP("ip4:17", nil)
	if err != nil {
		return fmt.Errorf("open raw socket: %w", err)
	}
	defer raw.Close()
	defer context.AfterFunc(ctx, func() { _ = raw.Close() })()
	conn := ipv4.NewPacketConn(raw)
	const ipHeaderSize = 20 // which the filter sees, unlike that of IPv6
	if err := errors.Join(conn.SetBPF(filter(ipHeaderSize)), conn.SetControlMessage(ipv4.FlagDst, true)); err != nil {
		return fmt.Errorf("configure raw socket: %w", err)
	}
	for b := make([]byte, maxPacket); ; {
		n, to, from, err := conn.ReadFrom(b)
		if err != nil {
			return errors.Join(ctx.Err(), err)
		}
		if out := reply(b[:n], port, states); out != nil && to != nil {
			_, _ = conn.WriteTo(out, &ipv4.ControlMessage{Src: to.Dst}, from) // it is asked again
		}
	}
}

func serve6(ctx context.Context, port uint16, states func() map[string]State) error {
	raw, err := net.ListenIP("ip6:17", nil)
	if err != nil {
		return nil // the kernel has no IPv6; serve4 reports other causes
	}
	defer raw.Close()
	defer context.AfterFunc(ctx, func() { _ = raw.Close() })()
	conn := ipv6.NewPacketConn(raw)
	if err := errors.Join(conn.SetBPF(filter(0)), conn.SetControlMessage(ipv6.FlagDst, true), conn.SetChecksum(true, checksumOffset)); err != nil {
		return fmt.Errorf("configure raw socket: %w", err)
	}
	for b := make([]byte, maxPacket); ; {
		n, to, from, err := conn.ReadFrom(b)
		if err != nil {
			return errors.Join(ctx.Err(), err)
		}
		if out := reply(b[:n], port, states); out != nil && to != nil {
			_, _ = conn.WriteTo(out, &ipv6.ControlMessage{Src: to.Dst}, from) // it is asked again
		}
	}
}

// filter lets the kernel drop all datagrams but questions. UDP's header begins at offset.
func filter(offset uint32) []bpf.RawInstruction {
	program, _ := bpf.Assemble([]bpf.Instruction{ // which is valid
		bpf.LoadAbsolute{Off: offset + udpHeaderSize, Size: len(questionMagic)},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: binary.BigEndian.Uint32([]byte(questionMagic)), SkipFalse: 1},
		bpf.RetConstant{Val: maxPacket},
		bpf.RetConstant{Val: 0},
	})
	return program
}

// reply returns the datagram that answers another, both with their headers, or nil.
func reply(in []byte, port uint16, states func() map[string]State) []byte {
	if len(in) < udpHeaderSize || binary.BigEndian.Uint16(in[2:]) != port || !isQuestion(in[udpHeaderSize:]) {
		return nil
	}
	answer := encodeAnswer(in[udpHeaderSize:], states())
	out := make([]byte, udpHeaderSize, udpHeaderSize+len(answer))
	binary.BigEndian.PutUint16(out, port)
	copy(out[2:4], in)
	binary.BigEndian.PutUint16(out[4:], uint16(udpHeaderSize+len(answer)))
	return append(out, answer...)
}
