// SPDX-License-Identifier: Apache-2.0

package firewall

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Packet is the first packet of a connection.
type Packet struct {
	UDP  bool
	From netip.Addr
	To   netip.AddrPort
	// In is the device at which it arrives. Out is the one by which it leaves, or has no name if
	// the packet is for the machine itself.
	In, Out Device
	// Target is what To is translated to, if it is valid.
	Target netip.AddrPort
}

// Device is a network device.
type Device struct {
	Name  string
	Index int
}

const (
	sourcePort = 50000
	hopLimit   = 50
	flagSYN    = 2
	// statusDNAT is the kernel's IPS_DST_NAT.
	statusDNAT = 1 << 5
)

func (p *Packet) destination() netip.AddrPort {
	if p.Target.IsValid() {
		return p.Target
	}
	return p.To
}

func (p *Packet) protocol() byte {
	if p.UDP {
		return unix.IPPROTO_UDP
	}
	return unix.IPPROTO_TCP
}

// sourceOffset is the place of the source address in the IP header.
func (p *Packet) sourceOffset() uint32 {
	if p.From.Is4() {
		return 12
	}
	return 8
}

func (p *Packet) networkHeader() []byte {
	start := []byte{0x45, 0, 0, 60, 0, 1, 0x40, 0, hopLimit, p.protocol(), 0, 0}
	if p.From.Is6() {
		start = []byte{0x60, 0, 0, 0, 0, 40, p.protocol(), hopLimit}
	}
	return slices.Concat(start, p.From.AsSlice(), p.destination().Addr().AsSlice())
}

// transportHeader returns the ports, and for TCP all up to the flags.
func (p *Packet) transportHeader() []byte {
	ports := binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(nil, sourcePort), p.destination().Port())
	if p.UDP {
		return ports
	}
	return append(ports, 0, 0, 0, 1, 0, 0, 0, 0, 0xa0, flagSYN)
}

// The next methods return what an expression loads into a register, or nil if that is not known.

func (p *Packet) payload(e *expr.Payload) []byte {
	var header []byte
	switch e.Base {
	case expr.PayloadBaseNetworkHeader:
		header = p.networkHeader()
	case expr.PayloadBaseTransportHeader:
		header = p.transportHeader()
	default:
		return nil
	}
	if int(e.Offset+e.Len) > len(header) {
		return nil
	}
	return header[e.Offset:][:e.Len]
}

func (p *Packet) meta(key expr.MetaKey) []byte {
	switch key {
	case expr.MetaKeyIIFNAME:
		return deviceName(p.In)
	case expr.MetaKeyOIFNAME:
		return deviceName(p.Out)
	case expr.MetaKeyIIF:
		return number(uint32(p.In.Index))
	case expr.MetaKeyOIF:
		return number(uint32(p.Out.Index))
	case expr.MetaKeyL4PROTO:
		return []byte{p.protocol()}
	case expr.MetaKeyPKTTYPE:
		return []byte{unix.PACKET_HOST}
	case expr.MetaKeyNFPROTO:
		if p.From.Is4() {
			return []byte{unix.NFPROTO_IPV4}
		}
		return []byte{unix.NFPROTO_IPV6}
	default:
		return nil
	}
}

func (p *Packet) conntrack(key expr.CtKey) []byte {
	switch {
	case key == expr.CtKeySTATE:
		return number(expr.CtStateBitNEW)
	case key == expr.CtKeySTATUS && p.Target.IsValid():
		return number(statusDNAT)
	case key == expr.CtKeySTATUS:
		return number(0)
	}
	return nil
}

// route assumes that replies leave by the device at which the packet has arrived.
func (p *Packet) route(e *expr.Fib) []byte {
	switch {
	case e.ResultADDRTYPE && e.FlagDADDR:
		return number(p.destinationType())
	case e.ResultADDRTYPE:
		return number(unix.RTN_UNICAST)
	case e.FlagSADDR && e.FlagPRESENT:
		return []byte{1}
	case e.FlagSADDR && e.ResultOIF:
		return number(uint32(p.In.Index))
	}
	return nil
}

func (p *Packet) destinationType() uint32 {
	if p.Out.Name == "" {
		return unix.RTN_LOCAL
	}
	return unix.RTN_UNICAST
}

func number(n uint32) []byte { return binary.NativeEndian.AppendUint32(nil, n) }

func deviceName(d Device) []byte {
	name := make([]byte, unix.IFNAMSIZ)
	copy(name, d.Name)
	return name
}
