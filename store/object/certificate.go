package object

import "github.com/moby/moby/api/types/swarm"

// KindCertificate is the kind of [Certificate].
const KindCertificate Kind = "certificate"

// Certificate is the certificate of one host of a site, and the state of getting it. It outlives the
// routes that use it until it expires. Times are in Unix nanoseconds.
type Certificate struct {
	// ID is Mode, a slash and Host.
	ID string
	swarm.Meta
	Host string
	// Mode is "auto" or "internal".
	Mode string
	// Chain and PrivateKey are in PEM, and empty until the first is issued. The key is secret.
	Chain, PrivateKey   []byte
	NotBefore, NotAfter int64
	// Directory is the authority that issued Chain.
	Directory string
	// RenewAt is when to order the next one, and AskAt when to ask the authority about that again.
	RenewAt, AskAt int64
	// NotUntil is the earliest time of the next attempt. It is written before an attempt begins.
	NotUntil int64
	// Failed and Issued are the times of recent failed validations and of recent certificates,
	// which the authority limits.
	Failed, Issued []int64
	// Error is why the last attempt failed, and Failing since when they do.
	Error   string
	Failing int64
	Order   ACMEOrder
	// Asked is when a user asked for a renewal, until an attempt has ended.
	Asked int64 `cbor:",omitempty"`
}

// ACMEOrder is an order in progress, which a new leader continues.
type ACMEOrder struct {
	Directory, URL string
	// PrivateKey is that of the certificate to come, in PEM; secret.
	PrivateKey []byte
	// Proxies answer a request for the challenge Token with Answer.
	Token, Answer string
	// Record is the name of the TXT record of a DNS challenge, and Value its text, until it is removed.
	Record, Value string `cbor:",omitempty"`
}

// Kind implements [Object].
func (*Certificate) Kind() Kind { return KindCertificate }

// Key implements [Object].
func (c *Certificate) Key() string { return c.ID }

// Metadata implements [Object].
func (c *Certificate) Metadata() *swarm.Meta { return &c.Meta }

// Clone implements [Object].
func (c *Certificate) Clone() Object { return deepCopy(c) }
