// SPDX-License-Identifier: Apache-2.0

// Package nft reads and writes tables of nftables, the kernel's packet filter.
//
// A [Table] is a value. It prints itself in the manner of the nft command. [Conn.Read]
// reads the kernel's table into such a value, so that it can be compared with the
// wanted one as text. [Conn.Apply] changes the kernel's table to a given value in one
// transaction: packets see either the old table or the new one. No other table is
// touched, except by [Conn.SetGuest].
//
// The package has only the statements that Skep uses. It does not know what the rules
// are for.
package nft

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"time"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Family is the kind of packets that a table gets.
type Family uint8

// The families. Several tables may have one name, each in a family of its own.
const (
	IPv4 Family = iota
	IPv6
	Inet   // both
	Bridge // frames that pass a bridge, whatever is in them
)

// String returns the family's name in nft.
func (f Family) String() string {
	names := [...]string{"ip", "ip6", "inet", "bridge"}
	if int(f) < len(names) {
		return names[f]
	}
	return fmt.Sprintf("family%d", uint8(f))
}

// Table is a table of a family. A chain or map must be listed before the rules that
// use it.
type Table struct {
	Family Family
	Name   string
	Maps   []Map
	Chains []Chain
}

// Hook is where the kernel enters a chain.
type Hook struct {
	Type     string // nat, filter or route
	Point    Point
	Priority int32
}

// Point is a place in a packet's way through the kernel.
type Point uint32

// The points, as the kernel numbers them.
const (
	Prerouting Point = iota
	Input
	Forward
	Output
	Postrouting
)

// Chain is a list of rules. The policy of a chain with a hook is to accept.
type Chain struct {
	Name  string
	Hook  *Hook // nil for one that is only jumped to
	Rules []Rule
}

// BaseChain returns a chain that the kernel enters at a hook.
func BaseChain(name, kind string, at Point, priority int32, rules ...Rule) Chain {
	return Chain{Name: name, Hook: &Hook{Type: kind, Point: at, Priority: priority}, Rules: rules}
}

// Rule is a list of statements.
type Rule struct {
	exprs []expr.Any
	// targets is the anonymous map of the rule's lookup, if it has one.
	targets []Target
}

// Map is one of three: without Key, it maps packed keys to chains; with Key and Value,
// it maps keys to values; with Key only, it is a set.
type Map struct {
	Name string
	// Key and Value are nft's names of the types of the parts, joined by " . ".
	Key, Value string
	// Timeout is how long elements stay that packets have added. It is 0 if packets do
	// not add any.
	Timeout time.Duration
	// Width is the length of the keys in bytes. For maps to chains it determines the
	// type of the keys.
	Width    int
	Elements []Element
}

// Element maps a key to a chain or to a value.
type Element struct {
	Key   string // packed, see PortKey and DeviceKey
	Chain string
	Value string // packed, see Pack
}

// Target is an address and port to translate to. Port 0 leaves the port as it is.
type Target struct {
	Address netip.Addr
	Port    uint16
}

// part is the alignment of the parts of a packed key, in bytes.
const part = 4

// The widths of keys: of a protocol and a port, alone or after an address.
const (
	WidthPort = 2 * part
	WidthIPv4 = 3 * part
	WidthIPv6 = 6 * part
	// WidthDevice is that of a device's name.
	WidthDevice = unix.IFNAMSIZ
)

// PortKey packs a key of protocol and port, with the address before them if it is
// valid. A zero stands for any address, protocol or port, in maps that are looked up
// so (see [Part]).
func PortKey(a netip.Addr, proto uint8, port uint16) string {
	var b []byte
	if a.IsValid() {
		b = append(b, a.AsSlice()...)
	}
	b = append(b, proto, 0, 0, 0)
	b = binary.BigEndian.AppendUint16(b, port)
	return string(append(b, 0, 0))
}

// UnpackPortKey unpacks a key of protocol and port, without an address.
func UnpackPortKey(key string) (proto uint8, port uint16) {
	if len(key) != WidthPort {
		return 0, 0
	}
	return key[0], binary.BigEndian.Uint16([]byte(key[part:]))
}

// pack encodes the target, without the port if that is 0.
func (t Target) pack() []byte {
	b := t.Address.AsSlice()
	if t.Port == 0 {
		return b
	}
	return append(binary.BigEndian.AppendUint16(b, t.Port), 0, 0)
}

func unpackTarget(b []byte) Target {
	a, ok := netip.AddrFromSlice(b)
	if ok || len(b) < part {
		return Target{Address: a}
	}
	a, _ = netip.AddrFromSlice(b[:len(b)-part])
	return Target{a, binary.BigEndian.Uint16(b[len(b)-part:])}
}
