package users

import (
	"testing"
	"time"

	"skep/admin/api"
	"skep/store"
)

// sign returns when a new certificate of bob counts as issued, and when it ends.
func (s testSwarm) sign(now time.Time) (issued, expires time.Time) {
	s.Write(s.t, func(tx *store.Tx) {
		made, err := planUser(tx, api.NewUser{User: "bob", Role: "admin", Expiry: time.Hour}, now)
		must(s.t, err)
		issued, expires = made.Certificate.Issued, made.Certificate.Expires
	})
	return issued, expires
}

// revoke returns the time up to which bob's certificates are refused.
func (s testSwarm) revoke(now time.Time) time.Time {
	state, err := storeRevoked(s.t.Context(), &testNode{swarm: s}, "bob", now)
	must(s.t, err)
	return time.Unix(0, state.Cluster().Revoked["bob"])
}

func TestUsers_TheOrderOfAddAndRevokeCountsAndNotTheClocks(t *testing.T) {
	s, now := newSwarm(t, "m1"), time.Now()
	until := s.revoke(now.Add(2 * time.Hour)) // by a laptop whose clock is ahead
	issued, expires := s.sign(now)
	if !issued.After(until) || expires.Sub(now.Add(time.Hour)).Abs() > time.Second {
		t.Errorf("revoked until %v, and the next certificate is from %v to %v", until, issued, expires)
	}
	if until = s.revoke(now); issued.After(until) {
		t.Errorf("the certificate of %v outlasts a revocation until %v", issued, until)
	}
	issued, _ = s.sign(now.Add(3 * time.Hour)) // by a manager whose clock is ahead
	if until = s.revoke(now); issued.After(until) {
		t.Errorf("the certificate of %v outlasts a revocation until %v", issued, until)
	}
}

func TestUsers_AClockThatWasYearsAheadDoesNotDateLaterCertificates(t *testing.T) {
	s, now := newSwarm(t, "m1"), time.Now()
	s.sign(now.AddDate(2, 0, 0))
	if until := s.revoke(now); !until.Equal(now) {
		t.Errorf("revoked until %v", until)
	}
	if issued, _ := s.sign(now.Add(time.Second)); issued.Sub(now) != time.Second {
		t.Errorf("issued at %v", issued)
	}
}
