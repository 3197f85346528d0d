// SPDX-License-Identifier: Apache-2.0

package dns

import (
	"encoding/binary"

	"github.com/miekg/dns"
)

// The form of a message (RFC 1035, 4.1).
const (
	headerLen     = 12
	maxLabel      = 63
	maxName       = 255
	maxMessage    = 65535
	minimumSize   = 512     // what every client takes over UDP
	flagResponse  = 1 << 15 // in the header's second word
	flagTruncated = 1 << 9  // in the same word
)

// query is a parsed packet of a client.
type query struct {
	packet []byte
	// asked has the header and, if it could be read, the question.
	asked dns.Msg
	// name is in lower case, is not escaped and has no dot at its end; the root's is empty.
	name []byte
	// labels is the number of labels of the name. dotInLabel is set if one of them
	// contains a dot, so that name is ambiguous.
	labels     int
	dotInLabel bool
	kind       uint16
	class      uint16
	// opt is the client's OPT record, or nil.
	opt *dns.OPT
	// size is the length of the longest answer that the client accepts over UDP.
	size int
}

// parse parses a packet. dropped is set if the packet gets no answer at all, because
// it is too short or an answer itself. Otherwise rcode is the error to answer, if
// there is one.
//
// It reads the parts one by one, because Msg.Unpack accepts a packet that ends early.
func (q *query) parse(packet []byte) (rcode int, dropped bool) {
	*q = query{packet: packet, size: minimumSize}
	if len(packet) < headerLen || q.asked.Unpack(packet[:headerLen]) != nil || q.asked.Response {
		return 0, true
	}
	if q.asked.Opcode != dns.OpcodeQuery {
		return dns.RcodeNotImplemented, false
	}
	if binary.BigEndian.Uint16(packet[4:]) != 1 {
		return dns.RcodeFormatError, false
	}
	end, ok := q.question()
	if !ok || !q.records(end) {
		return dns.RcodeFormatError, false
	}
	if q.opt != nil && q.opt.Version() != 0 {
		return dns.RcodeBadVers, false
	}
	return dns.RcodeSuccess, false
}

// question reads the question, and returns where it ends.
func (q *query) question() (end int, ok bool) {
	name, at, err := dns.UnpackDomainName(q.packet, headerLen)
	if err != nil || at+4 > len(q.packet) || !q.setName(q.packet[headerLen:at]) {
		return 0, false
	}
	q.kind = binary.BigEndian.Uint16(q.packet[at:])
	q.class = binary.BigEndian.Uint16(q.packet[at+2:])
	q.asked.Question = []dns.Question{{Name: name, Qtype: q.kind, Qclass: q.class}}
	return at + 4, true
}

// setName takes the name from its valid encoding: the library's text escapes special characters,
// which aliases may have. It returns false for a pointer, since no name precedes the question.
func (q *query) setName(encoded []byte) bool {
	q.name = make([]byte, 0, len(encoded))
	for encoded[0] != 0 {
		length := int(encoded[0])
		if length > maxLabel {
			return false
		}
		q.addLabel(encoded[1 : 1+length])
		encoded = encoded[1+length:]
	}
	return true
}

func (q *query) addLabel(label []byte) {
	if q.labels > 0 {
		q.name = append(q.name, '.')
	}
	q.labels++
	for _, c := range label {
		switch {
		case c == '.':
			q.dotInLabel = true
		case 'A' <= c && c <= 'Z':
			c += 'a' - 'A'
		}
		q.name = append(q.name, c)
	}
}

// records looks for the OPT record among the records that begin at an offset. It returns false
// if a record is missing or invalid, or if there are two OPT records.
func (q *query) records(at int) bool {
	count := 0
	for field := 6; field < headerLen; field += 2 {
		count += int(binary.BigEndian.Uint16(q.packet[field:]))
	}
	for range count {
		record, next, err := dns.UnpackRR(q.packet, at)
		if err != nil || next == at {
			return false
		}
		if opt, ok := record.(*dns.OPT); ok {
			if q.opt != nil {
				return false
			}
			q.opt = opt
			q.size = max(minimumSize, int(opt.UDPSize()))
		}
		at = next
	}
	return true
}
