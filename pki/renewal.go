package pki

import (
	"crypto/x509"
	"time"
)

// Pauses between attempts to renew.
const (
	firstRetry = 5 * time.Second
	lastRetry  = time.Hour
	lateRetry  = time.Minute // without a valid certificate the node is cut off
)

// Renewal returns when to renew a certificate for the first time: between a half
// and four fifths of its validity, as chosen by fraction, from 0 to 1. The
// validity counts from when the certificate was issued, not from its backdated
// beginning.
func Renewal(leaf *x509.Certificate, fraction float64) time.Time {
	life := leaf.NotAfter.Sub(leaf.NotBefore)
	born := leaf.NotBefore.Add(min(backdate, life/2))
	life = leaf.NotAfter.Sub(born)
	return born.Add(life/2 + time.Duration(float64(life)*0.3*fraction))
}

// Next returns when to request the certificate that follows leaf, after a number
// of failed attempts: at Renewal's time, or after a pause that doubles with each
// attempt. It is never before now. fraction is chosen once for each leaf.
func Next(leaf *x509.Certificate, now time.Time, fraction float64, failures int) time.Time {
	at := Renewal(leaf, fraction)
	if now.Before(leaf.NotBefore) { // it was issued by a clock that was ahead
		at = now
	}
	if failures > 0 {
		longest := lastRetry
		if !Current(leaf, now) {
			longest = lateRetry
		}
		at = now.Add(min(longest, firstRetry<<min(failures-1, 16)))
	}
	if at.Before(now) {
		return now
	}
	return at
}

// Current reports whether now is within a certificate's validity.
func Current(c *x509.Certificate, now time.Time) bool {
	return !now.Before(c.NotBefore) && !now.After(c.NotAfter)
}
