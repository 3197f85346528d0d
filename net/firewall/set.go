// SPDX-License-Identifier: Apache-2.0

package firewall

import (
	"bytes"
	"encoding/binary"
	"slices"
	"sort"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"skep/net/nft"
)

// set is a set or a map of nftables.
type set struct {
	// elements are sorted by key. An interval is two of them: its first key, and the first key after it.
	elements  []nftables.SetElement
	intervals bool
}

// readSet returns nil for a set that cannot be read, or that has ranges of concatenated keys.
func readSet(conn *nftables.Conn, changes *nft.Conn, t *nftables.Table, name string) *set {
	spec, err := nft.List(changes, func() (*nftables.Set, error) { return conn.GetSetByName(t, name) })
	if err != nil || spec.Interval && spec.Concatenation {
		return nil
	}
	elements, err := nft.List(changes, func() ([]nftables.SetElement, error) { return conn.GetSetElements(spec) })
	isCatchAll := func(e nftables.SetElement) bool { return len(e.Key) == 0 }
	if err != nil || slices.ContainsFunc(elements, isCatchAll) {
		return nil
	}
	slices.SortFunc(elements, func(a, b nftables.SetElement) int {
		if order := bytes.Compare(a.Key, b.Key); order != 0 {
			return order
		}
		if a.IntervalEnd { // where two intervals touch, the earlier one ends first
			return -1
		}
		return 1
	})
	return &set{elements: elements, intervals: spec.Interval}
}

func (s *set) keyLength() int {
	if len(s.elements) == 0 {
		return 0
	}
	return len(s.elements[0].Key)
}

func (s *set) find(key []byte) (value []byte, found bool) {
	after := sort.Search(len(s.elements), func(i int) bool { return bytes.Compare(s.elements[i].Key, key) > 0 })
	if after == 0 {
		return nil, false
	}
	e := s.elements[after-1]
	if s.intervals {
		return e.Val, !e.IntervalEnd
	}
	return e.Val, bytes.Equal(e.Key, key)
}

// decodeVerdict decodes a value of a map to verdicts, which the library leaves as attributes.
func decodeVerdict(value []byte) (*expr.Verdict, error) {
	attributes, err := netlink.NewAttributeDecoder(value)
	if err != nil {
		return nil, err
	}
	attributes.ByteOrder = binary.BigEndian
	v := new(expr.Verdict)
	for attributes.Next() {
		switch attributes.Type() {
		case unix.NFTA_VERDICT_CODE:
			v.Kind = expr.VerdictKind(attributes.Int32())
		case unix.NFTA_VERDICT_CHAIN:
			v.Chain = attributes.String()
		}
	}
	return v, attributes.Err()
}
