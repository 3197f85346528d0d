// SPDX-License-Identifier: Apache-2.0

package firewall

import (
	"net"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// The kernel addresses one piece of memory as five long registers, of which the first is for the
// verdict, or as short ones.
const (
	shortRegister = 4
	longRegister  = 16
	registerBytes = 5 * longRegister
)

// registers are the memory of one rule.
type registers struct {
	data  [registerBytes]byte
	known [registerBytes]bool
	// The first sourceBits of the packet's source address are at the offset sourceAt.
	sourceAt, sourceBits int
}

func offset(register uint32) int {
	if register >= unix.NFT_REG32_00 {
		return longRegister + int(register-unix.NFT_REG32_00)*shortRegister
	}
	return int(register) * longRegister
}

// store fills a register and pads it with zeros. nil is an unknown value. Keys are built from left to
// right, so all that follows the register is out of date.
func (r *registers) store(register uint32, value []byte) {
	at := offset(register)
	if at <= r.sourceAt {
		r.sourceBits = 0
	}
	clear(r.data[at:])
	clear(r.known[at:])
	n := copy(r.data[at:], value)
	for i := 0; i < n || i%shortRegister != 0; i++ {
		r.known[at+i] = true
	}
}

func (r *registers) holdSource(register uint32, bits int) {
	r.sourceAt, r.sourceBits = offset(register), bits
}

// read returns nil if a part of the value is unknown.
func (r *registers) read(register uint32, length int) []byte {
	at := offset(register)
	if at+length > registerBytes || slices.Contains(r.known[at:at+length], false) {
		return nil
	}
	return r.data[at : at+length]
}

func (r *registers) mask(e *expr.Bitwise) {
	value := slices.Clone(r.read(e.SourceRegister, int(e.Len)))
	if len(e.Mask) < len(value) || len(e.Xor) < len(value) { // a shift, which the library does not decode
		value = nil
	}
	for i := range value {
		value[i] = value[i]&e.Mask[i] ^ e.Xor[i]
	}
	ofSource := r.sourceBits > 0 && r.sourceAt == offset(e.SourceRegister)
	r.store(e.DestRegister, value)
	if ofSource {
		bits, _ := net.IPMask(e.Mask).Size()
		r.holdSource(e.DestRegister, bits)
	}
}
