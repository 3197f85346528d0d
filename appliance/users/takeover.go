package users

import (
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"reflect"
	"slices"
	"time"

	"skep/admin/api"
	"skep/admin/config"
	"skep/pki"
	"skep/store"
	"skep/store/object"
)

// The settings for remote users may be only in a node's file, and a user only on the list of the node that has seen
// them. If that manager were lost, the access would be lost too. Each manager therefore copies them into the swarm's
// state, from which all nodes get them: the takeover. It goes on afterwards, so that an admin's change of the file, and
// the last use of a certificate, reach the swarm, too.
//
// Two authorities are involved. server_ca signs the nodes' certificates, and the users' Docker contexts trust it. The
// client CAs sign the users' certificates.

// useEvery is how far a certificate's last use in the swarm's state may lag, so that requests do not cause writes.
const useEvery = 24 * time.Hour

// sectionMark is what a manager remembers of its node file, to notice that an admin has changed it.
type sectionMark struct {
	// Server is a digest of server_ca's certificate, and Whole one of both authorities.
	Server, Whole string
	HasClientCA   bool
}

func (s section) mark() sectionMark {
	server := pki.CertificatesIn(s.ServerCA)
	return sectionMark{Server: digest(server), Whole: digest(server, s.ClientCAs), HasClientCA: len(s.ClientCAs) > 0}
}

// holdings are the settings and users that one manager has outside the swarm's state. Workers contribute none: a
// worker could name an authority of its own, and so gain access to the managers.
type holdings struct {
	// file is nil if it cannot be read, or is on trial.
	file *section
	// before is the file as it was at the last takeover in this swarm, and zero if there was none.
	before sectionMark
	listed []api.UserCertificate
}

// takeOver returns a copy of the cluster object with a manager's holdings merged in, or nil if nothing changes.
func takeOver(s *store.Snapshot, h holdings, now time.Time) *object.Cluster {
	c := s.Cluster()
	if c == nil || s.Rehearsal() {
		return nil
	}
	access := c.Access
	if h.file != nil {
		access = withSection(access, authorityIn(s), *h.file, h.before)
	}
	users := withUsers(c.Users, h.listed, now)
	if reflect.DeepEqual(access, c.Access) && slices.Equal(users, c.Users) {
		return nil
	}
	c = object.Copy(c)
	c.Access, c.Users = access, users
	return c
}

// withSection merges the admin section of a manager's node file into the swarm's access settings, old.
// It returns nil if the swarm has none yet and this file cannot supply them. before describes the file at
// the last takeover. old and secret may be nil.
func withSection(old *object.Access, secret *object.Secret, file section, before sectionMark) *object.Access {
	_, err := pki.ParseAuthority(file.ServerCA)
	hasServerCA := err == nil
	// "skep credentials" has written the swarm's authority into such a file.
	wasPrepared := secret != nil && slices.Contains(file.ClientCAs, certificateOf(secret))
	var a object.Access
	switch {
	case old != nil:
		a = *old
	case !hasServerCA || file.Port == "":
		return nil
	case secret != nil && !wasPrepared:
		// The swarm was restored on a machine with another file, whose authority no context trusts.
		return nil
	default: // this file supplies the swarm's first settings
		a = object.Access{ServerCA: file.ServerCA, ClientCAs: foreignTo(file.ClientCAs), Hosts: file.Hosts}
	}
	// The swarm's settings follow a file only when an admin changes it, and only if it has or had the swarm's
	// server_ca. So a manager that joins with another file, or with none, invalidates no user's context.
	swarmCA := digest(pki.CertificatesIn(a.ServerCA))
	current := file.mark()
	hadSwarmCA := before.Server == swarmCA
	hasSwarmCA := current.Server == swarmCA
	wasChanged := before != sectionMark{} && before != current
	involvesSwarmCA := hadSwarmCA || hasSwarmCA
	if wasChanged && involvesSwarmCA {
		a.ClientCAs = foreignTo(file.ClientCAs)
		if hasServerCA {
			a.ServerCA = file.ServerCA
			a.Hosts = config.Union(slices.Clone(a.Hosts), file.Hosts...)
		}
	}
	if wasPrepared {
		a.Authority = secret.ID
	}
	// An API that an admin has confined to one address is not opened on the other managers.
	isUnconfined := file.Everywhere && hasSwarmCA
	opensPort := wasPrepared || isUnconfined
	if a.Port == "" && opensPort {
		a.Port = file.Port
	}
	return &a
}

// foreignTo returns the authorities that are not the swarm's. That one is trusted through its secret
// alone, so that removing the secret ends the trust.
func foreignTo(authorities []string) (foreign []string) {
	for _, text := range authorities {
		if cert := parseCertificate(text); cert != nil && cert.Subject.CommonName != api.UsersAuthorityName {
			foreign = append(foreign, text)
		}
	}
	return foreign
}

// parseCertificate returns nil if a text in PEM has none.
func parseCertificate(text string) *x509.Certificate {
	block, _ := pem.Decode([]byte(text))
	if block == nil {
		return nil
	}
	cert, _ := x509.ParseCertificate(block.Bytes) // cert is nil after an error
	return cert
}

// withUsers returns the swarm's list with further certificates, and without those that ended long ago.
func withUsers(old []object.User, more []api.UserCertificate, now time.Time) []object.User {
	type key struct {
		name, role string
		issued     int64
	}
	all := slices.Clone(old)
	indexOf := map[key]int{}
	for i, u := range all {
		indexOf[key{u.Name, u.Role, u.Issued}] = i
	}
	for _, c := range more {
		u := object.User{Name: c.User, Role: c.Role, Exec: c.Exec, Issued: nanoseconds(c.Issued), Expires: nanoseconds(c.Expires), LastUse: nanoseconds(c.LastUse)}
		if i, known := indexOf[key{u.Name, u.Role, u.Issued}]; !known {
			all = append(all, u)
		} else if u.LastUse-all[i].LastUse > int64(useEvery) {
			all[i].LastUse = u.LastUse
		}
	}
	all = slices.DeleteFunc(all, func(u object.User) bool { return now.Sub(time.Unix(0, u.Expires)) > keepEnded })
	slices.SortStableFunc(all, func(a, b object.User) int { return cmp.Compare(b.Expires, a.Expires) })
	return all[:min(len(all), maxListed)]
}

// nanoseconds returns 0 for the zero time. A certificate that never ends names the year 9999, which
// becomes the latest time that fits.
func nanoseconds(t time.Time) int64 { return max(0, int64(t.Sub(time.Unix(0, 0)))) }
