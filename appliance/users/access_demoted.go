package users

import (
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"skep/net/link"
	"skep/pki"
)

// A worker's certificate lacks the addresses of managers, so that it cannot pass for one. But those are the addresses
// at which an admin reaches a manager that was demoted, to make it leave. Before such a node drops the key that signs
// server certificates, it therefore signs one more for itself. That gives it nothing that it did not have.

// demotedLife is how long that certificate lasts.
const demotedLife = 30 * 24 * time.Hour

// demotion is that certificate, with its key.
type demotion struct {
	Cert, Key string
	Names     []string
	Until     time.Time
}

// demotionAfter returns the record's demotion once the view next has replaced its own, or nil.
func (r record) demotionAfter(next View) *demotion {
	isWorker := next.Cert != ""
	hasOtherUsers := r.View.Authority != "" && next.Authority != r.View.Authority
	if !isWorker || hasOtherUsers {
		return nil
	}
	root, err := pki.ParseAuthority([]byte(r.View.ServerCA))
	if err != nil { // it has been a worker before
		return r.Demoted
	}
	d := &demotion{Names: slices.Concat(r.View.Hosts, next.Names, machineNames()), Until: time.Now().Add(demotedLife)}
	cert, key, err := root.ServerUntil(d.Names, d.Until)
	if err != nil {
		return nil // it has a worker's certificate
	}
	d.Cert, d.Key = string(cert), string(key)
	return d
}

func machineNames() (names []string) {
	if name, err := os.Hostname(); err == nil {
		names = append(names, canonical(name))
	}
	for _, a := range machineAddresses() {
		names = append(names, a.String())
	}
	return names
}

func machineAddresses() (all []netip.Addr) {
	assigned, _ := link.AllAssigned() // then the swarm's names have to do
	for _, a := range assigned {
		if a.Prefix.Addr().IsGlobalUnicast() {
			all = append(all, a.Prefix.Addr())
		}
	}
	return all
}

// served returns the record's view with the certificate that the node shows.
func (r record) served() View {
	v, d := r.View, r.Demoted
	isNewlyDemoted := d != nil && !time.Now().After(d.Until)
	if !isNewlyDemoted || v.Cert == "" {
		return v
	}
	isNewAddress := func(name string) bool { return net.ParseIP(name) != nil && !slices.Contains(d.Names, name) }
	if !slices.ContainsFunc(v.Names, isNewAddress) {
		v.Cert, v.Key = d.Cert, d.Key
	}
	return v
}
