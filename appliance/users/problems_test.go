package users

import (
	"testing"
	"time"

	"skep/pki"
)

func TestEndingCertificates_NamesEachAuthorityOnce(t *testing.T) {
	server, laptop, swarms := newAuthority(t, "nodes"), newAuthority(t, "laptop"), newAuthority(t, "users")
	file := &section{Proof: []string{server.cert}, ClientCAs: []string{laptop.cert}}
	for daysLeft, want := range map[int]int{61: 0, 59: 3, -1: 3} {
		now := time.Now().Add(pki.RootLife).AddDate(0, 0, -daysLeft)
		if got := endingCertificates(file, View{ServerCA: server.bundle, Authority: swarms.cert}, now); len(got) != want {
			t.Errorf("with %d days left: got %+v", daysLeft, got)
		}
	}
}
