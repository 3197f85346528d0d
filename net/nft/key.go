// SPDX-License-Identifier: Apache-2.0

package nft

import (
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Part is a part of a packet that is looked up in a map.
type Part uint8

// The parts. NoIPv4, NoIPv6, NoProtocol and NoPort match the elements whose keys
// are zero there.
const (
	DestIPv4 Part = iota
	DestIPv6
	Protocol
	DestPort
	SourceIPv4
	SourceIPv6
	PacketID // the identification field of IPv4, which all fragments of a packet share
	SourcePort
	// BlamedPort is the destination port of the packet that an ICMP error is about.
	BlamedPort
	// These take the place of a part that is not looked up.
	NoIPv4
	NoIPv6
	NoProtocol
	NoPort
)

// load returns the statement that loads the part into registers, from first on, and
// the number of words that it takes.
func (p Part) load(first uint32) (e expr.Any, words uint32) {
	const words4, words6 = 1, 4
	switch p {
	case DestIPv4:
		return &expr.Payload{DestRegister: first, Base: expr.PayloadBaseNetworkHeader, Offset: 16, Len: 4}, words4
	case DestIPv6:
		return &expr.Payload{DestRegister: first, Base: expr.PayloadBaseNetworkHeader, Offset: 24, Len: 16}, words6
	case Protocol:
		return &expr.Meta{Key: expr.MetaKeyL4PROTO, Register: first}, 1
	case DestPort:
		return &expr.Payload{DestRegister: first, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2}, 1
	case SourceIPv4:
		return &expr.Payload{DestRegister: first, Base: expr.PayloadBaseNetworkHeader, Offset: 12, Len: 4}, words4
	case SourceIPv6:
		return &expr.Payload{DestRegister: first, Base: expr.PayloadBaseNetworkHeader, Offset: 8, Len: 16}, words6
	case PacketID:
		return &expr.Payload{DestRegister: first, Base: expr.PayloadBaseNetworkHeader, Offset: packetID, Len: 2}, 1
	case SourcePort:
		return &expr.Payload{DestRegister: first, Base: expr.PayloadBaseTransportHeader, Offset: sourcePort, Len: 2}, 1
	case BlamedPort:
		return &expr.Payload{DestRegister: first, Base: expr.PayloadBaseTransportHeader, Offset: blamedPort, Len: 2}, 1
	case NoIPv6:
		return &expr.Immediate{Register: first, Data: make([]byte, words6*part)}, words6
	default:
		return &expr.Immediate{Register: first, Data: make([]byte, part)}, 1
	}
}

// Registers are numbered by their first word: those of four words and those of
// one are two names for the same memory.
func word(register uint32) uint32 {
	if register >= unix.NFT_REG32_00 {
		return register - unix.NFT_REG32_00
	}
	return (register - unix.NFT_REG_1) * 4
}
