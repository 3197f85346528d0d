// SPDX-License-Identifier: Apache-2.0

package floating

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// segment sends and receives the packets about one address on one card.
type segment struct {
	address netip.Addr
	card    Card
	conn    *packet.Conn
	// heard has the packets of other machines. A packet is dropped if it is full.
	heard chan message
	// failed gets the error that ended the reading; size 1.
	failed  chan error
	reading sync.WaitGroup
}

// message is a packet of another machine.
type message struct {
	meaning meaning
	from    net.HardwareAddr
}

func openSegment(cards Cards, a netip.Addr) (*segment, error) {
	card, err := cards.For(a)
	if err != nil {
		return nil, err
	}
	protocol, config := unix.ETH_P_ARP, &packet.Config{}
	if a.Is6() {
		protocol, config.Filter = unix.ETH_P_IPV6, advertisements()
	}
	conn, err := packet.Listen(&net.Interface{Index: card.Index, Name: card.Name}, packet.Datagram, protocol, config)
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", card.Name, err)
	}
	s := &segment{address: a, card: card, conn: conn, heard: make(chan message, 8), failed: make(chan error, 1)}
	s.reading.Go(func() { s.failed <- s.read(cards) })
	return s, nil
}

// advertisements lets the kernel drop all packets of IPv6 but neighbour advertisements.
func advertisements() []bpf.RawInstruction {
	program, _ := bpf.Assemble([]bpf.Instruction{ // which is valid
		bpf.LoadAbsolute{Off: ip6NextHeader, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.IPPROTO_ICMPV6, SkipFalse: 3},
		bpf.LoadAbsolute{Off: ip6Size, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: ndAdvertisement, SkipFalse: 1},
		bpf.RetConstant{Val: ndSize},
		bpf.RetConstant{Val: 0},
	})
	return program
}

// read ignores the machine's own cards: Linux answers ARP for an address on all of them.
func (s *segment) read(own Cards) error {
	for b := make([]byte, ndSize); ; {
		n, from, err := s.conn.ReadFrom(b)
		if err != nil {
			return fmt.Errorf("receive on %s: %w", s.card.Name, err)
		}
		sender, ok := from.(*packet.Addr)
		if m := meaningOf(b[:n], s.address); ok && m != unrelated && !own.hasMAC(sender.HardwareAddr) {
			select {
			case s.heard <- message{m, sender.HardwareAddr}:
			default:
			}
		}
	}
}

func (s *segment) announce() error { return s.send(announcement(s.address, s.card.MAC)) }

func (s *segment) probe() error { return s.send(probe(s.address, s.card.MAC)) }

func (s *segment) send(f frame) error {
	_ = s.conn.SetWriteDeadline(time.Now().Add(tickInterval)) // the write fails, too
	if _, err := s.conn.WriteTo(f.payload, &packet.Addr{HardwareAddr: f.to}); err != nil {
		return fmt.Errorf("send on %s: %w", s.card.Name, err)
	}
	return nil
}

func (s *segment) close() {
	_ = s.conn.Close()
	s.reading.Wait()
}

// Probe returns the MAC of another machine that answers for an address, or nil if none does within a second.
func (cards Cards) Probe(ctx context.Context, a netip.Addr) (net.HardwareAddr, error) {
	s, err := openSegment(cards, a)
	if err != nil {
		return nil, err
	}
	defer s.close()
	for range probes {
		if err = s.probe(); err != nil {
			return nil, err
		}
		if mac, err := s.awaitClaim(ctx, time.Second/probes); mac != nil || err != nil {
			return mac, err
		}
	}
	return nil, nil
}

func (s *segment) awaitClaim(ctx context.Context, patience time.Duration) (net.HardwareAddr, error) {
	for timeout := time.After(patience); ; {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case err := <-s.failed:
			return nil, err
		case <-timeout:
			return nil, nil
		case m := <-s.heard:
			if m.meaning == claimed {
				return m.from, nil
			}
		}
	}
}
