// SPDX-License-Identifier: Apache-2.0

package nft

import (
	"encoding/binary"
	"net"
	"net/netip"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// ToMAC limits a rule to frames to a MAC.
func (r Rule) ToMAC(mac net.HardwareAddr) Rule {
	return r.with(
		&expr.Payload{DestRegister: reg, Base: expr.PayloadBaseLLHeader, Len: uint32(len(mac))},
		&expr.Cmp{Op: expr.CmpOpEq, Register: reg, Data: mac},
	)
}

// Masked limits a rule to packets whose port has this value in the bits of the mask.
func (r Rule) Masked(p Part, mask, value uint16) Rule {
	e, _ := p.load(reg)
	return r.with(e, masked(reg, mask),
		&expr.Cmp{Op: expr.CmpOpEq, Register: reg, Data: binary.BigEndian.AppendUint16(nil, value)})
}

func masked(register uint32, mask uint16) expr.Any {
	return &expr.Bitwise{
		SourceRegister: register, DestRegister: register, Len: 2,
		Mask: binary.BigEndian.AppendUint16(nil, mask), Xor: make([]byte, 2),
	}
}

// SetMACBy sets a frame's destination to the MAC that the map has for parts of the
// frame. If the map has none, the next rule applies.
func (r Rule) SetMACBy(m string, parts ...Part) Rule { return r.load(parts).setMAC(m) }

// SetMACByMasked does as SetMACBy, by some bits of a port.
func (r Rule) SetMACByMasked(m string, p Part, mask uint16) Rule {
	return r.load([]Part{p}).with(masked(reg, mask)).setMAC(m)
}

// RememberMAC adds an element to the map into, which has a timeout. Its key are parts
// of the frame, and its value is what the map m has for some bits of a port. An
// existing element is kept.
func (r Rule) RememberMAC(into, m string, p Part, mask uint16, key ...Part) Rule {
	const value = unix.NFT_REG_2
	e, _ := p.load(value)
	return r.with(e, masked(value, mask), &expr.Lookup{SourceRegister: value, DestRegister: value, IsDestRegSet: true, SetName: m}).
		load(key).
		with(&expr.Dynset{SrcRegKey: reg, SrcRegData: value, SetName: into, Operation: unix.NFT_DYNSET_OP_ADD})
}

// FirstFragment limits a rule to the first fragment of a fragmented IPv4 packet, which
// has the ports.
func (r Rule) FirstFragment() Rule {
	return r.fragment(moreFragments|fragmentOffset, expr.CmpOpEq, moreFragments)
}

// LaterFragment limits a rule to the other fragments.
func (r Rule) LaterFragment() Rule { return r.fragment(fragmentOffset, expr.CmpOpNeq, 0) }

func (r Rule) fragment(mask uint16, op expr.CmpOp, value uint16) Rule {
	return r.with(
		&expr.Payload{DestRegister: reg, Base: expr.PayloadBaseNetworkHeader, Offset: fragmentField, Len: 2},
		masked(reg, mask),
		&expr.Cmp{Op: op, Register: reg, Data: binary.BigEndian.AppendUint16(nil, value)},
	)
}

func (r Rule) setMAC(m string) Rule {
	return r.with(
		&expr.Lookup{SourceRegister: reg, DestRegister: reg, IsDestRegSet: true, SetName: m},
		&expr.Payload{OperationType: expr.PayloadWrite, SourceRegister: reg, Base: expr.PayloadBaseLLHeader, Len: 6},
	)
}

// ForUs marks a frame as one for this machine. The kernel has compared the frame's MAC
// before a rule changed it.
func (r Rule) ForUs() Rule {
	return r.with(
		&expr.Immediate{Register: reg, Data: []byte{unix.PACKET_HOST}},
		&expr.Meta{Key: expr.MetaKeyPKTTYPE, Register: reg, SourceRegister: true},
	)
}

// TranslateSource translates the source of a connection to an address. The port
// is kept, unless another connection is then the same.
func (r Rule) TranslateSource(a netip.Addr) Rule {
	family := uint32(unix.NFPROTO_IPV4)
	if a.Is6() {
		family = unix.NFPROTO_IPV6
	}
	return r.with(
		&expr.Immediate{Register: reg, Data: a.AsSlice()},
		&expr.NAT{Type: expr.NATTypeSourceNAT, Family: family, RegAddrMin: reg},
	)
}

// SetSource writes another source address into an IPv4 packet. It is for chains before
// connection tracking, which then sees the new address.
func (r Rule) SetSource(a netip.Addr) Rule {
	return r.with(
		&expr.Immediate{Register: reg, Data: a.AsSlice()},
		&expr.Payload{
			OperationType: expr.PayloadWrite, SourceRegister: reg, Base: expr.PayloadBaseNetworkHeader, Offset: 12, Len: 4,
			CsumType: expr.CsumTypeInet, CsumOffset: headerChecksum,
			// The checksums of TCP and UDP cover the address, too.
			CsumFlags: unix.NFT_PAYLOAD_L4CSUM_PSEUDOHDR,
		},
	)
}

// Offsets in the IPv4 header, and the bits of its fragment field.
const (
	packetID       = 4
	fragmentField  = 6
	headerChecksum = 10
	moreFragments  = 0x2000
	fragmentOffset = 0x1fff
)
