// SPDX-License-Identifier: Apache-2.0

package dns

import (
	"math/rand/v2"
	"net/netip"

	"github.com/miekg/dns"
)

// recordHead is the length of a record without its data, if its name points to the question's.
const recordHead = 12

// reply returns an answer without records. It has the question exactly as it came, since some
// clients compare the case of its letters, and an OPT record if the client sent one.
func (q *query) reply(rcode int) *dns.Msg {
	m := new(dns.Msg).SetRcode(&q.asked, rcode)
	m.RecursionDesired = q.asked.RecursionDesired
	m.CheckingDisabled = q.asked.CheckingDisabled
	m.RecursionAvailable = true
	if q.opt != nil {
		m.SetEdns0(maxUDP, q.opt.Do())
	}
	return m
}

// pack encodes an answer. If that fails, it returns a server failure.
func pack(m *dns.Msg) []byte {
	m.Compress = len(m.Answer) > 0
	b, err := m.Pack()
	if err != nil {
		failure := dns.Msg{MsgHdr: m.MsgHdr}
		failure.Rcode = dns.RcodeServerFailure
		b, _ = failure.Pack() // a header alone can always be encoded
	}
	return b
}

// fail returns an encoded answer without records.
func (q *query) fail(rcode int) []byte { return pack(q.reply(rcode)) }

func (q *query) recordHeader(kind uint16, ttl uint32) dns.RR_Header {
	return dns.RR_Header{Name: q.asked.Question[0].Name, Rrtype: kind, Class: dns.ClassINET, Ttl: ttl}
}

// addresses answers with as many of the addresses as fit into limit bytes, in random order.
// It makes only those records, because a service may have thousands of addresses.
func (q *query) addresses(r *records, limit int) []byte {
	m := q.reply(dns.RcodeSuccess)
	room := limit - m.Len()
	for _, family := range r.ofKind(q.kind) {
		if len(family) == 0 {
			continue
		}
		each := recordHead + family[0].BitLen()/8
		n := min(len(family), max(0, room/each))
		room -= n * each
		for _, a := range sample(family, n) {
			m.Answer = append(m.Answer, q.addressRecord(a, r.ttl))
		}
		if n < len(family) && limit < maxMessage {
			m.Truncated = true
		}
	}
	return pack(m)
}

// ofKind returns the addresses for a query type.
func (r *records) ofKind(kind uint16) [][]netip.Addr {
	switch kind {
	case dns.TypeA:
		return [][]netip.Addr{r.ipv4}
	case dns.TypeAAAA:
		return [][]netip.Addr{r.ipv6}
	case dns.TypeANY:
		return [][]netip.Addr{r.ipv4, r.ipv6}
	}
	return nil
}

// sample returns n consecutive addresses from a random position, in random order.
func sample(all []netip.Addr, n int) []netip.Addr {
	first := rand.IntN(len(all))
	some := make([]netip.Addr, n)
	for i, offset := range rand.Perm(n) {
		some[i] = all[(first+offset)%len(all)]
	}
	return some
}

func (q *query) addressRecord(a netip.Addr, ttl uint32) dns.RR {
	if a.Is4() {
		return &dns.A{Hdr: q.recordHeader(dns.TypeA, ttl), A: a.AsSlice()}
	}
	return &dns.AAAA{Hdr: q.recordHeader(dns.TypeAAAA, ttl), AAAA: a.AsSlice()}
}

// holder answers a query for the name of an address. The answer is empty if the name cannot be
// encoded or does not fit.
func (q *query) holder(h holder, limit int) []byte {
	m := q.reply(dns.RcodeSuccess)
	name := dns.Fqdn(h.name)
	n, err := dns.PackDomainName(name, make([]byte, maxName), 0, nil, false)
	if err == nil && m.Len()+recordHead+n <= limit {
		m.Answer = []dns.RR{&dns.PTR{Hdr: q.recordHeader(dns.TypePTR, h.ttl), Ptr: name}}
	}
	return pack(m)
}
