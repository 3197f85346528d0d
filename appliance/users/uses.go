package users

import (
	"slices"
	"time"

	"skep/store"
	"skep/store/object"
)

// The end of a certificate is announced only if it is in use. Managers store the uses that they see (takeover.go). A
// worker cannot write to the swarm's state, so it adds its uses to a [Question].

// maxUses limits the uses in one question. The rest follow in the next.
const maxUses = 64

// Use is the last use of a certificate. Times are in Unix nanoseconds.
type Use struct {
	User       string
	Issued, At int64
}

// untoldUses returns the uses on a worker that are more than useEvery after those that the leader was told.
func (a *Access) untoldUses() (uses []Use) {
	if isWorker := a.current().View.Cert != ""; !isWorker {
		return nil
	}
	for _, c := range a.cfg.List.listed() {
		u := Use{User: c.User, Issued: nanoseconds(c.Issued), At: nanoseconds(c.LastUse)}
		if u.At-a.toldUses[u.certificate()] > int64(useEvery) && len(uses) < maxUses {
			uses = append(uses, u)
		}
	}
	return uses
}

// certificate returns what all uses of one certificate have in common.
func (u Use) certificate() Use { return Use{User: u.User, Issued: u.Issued} }

// planUses stores a worker's uses. A worker can add no certificate to the list, and date no use in the future.
func planUses(tx *store.Tx, uses []Use, now time.Time) {
	old := tx.Base().Cluster()
	c := object.Copy(old)
	for _, use := range uses[:min(len(uses), maxUses)] {
		i := slices.IndexFunc(c.Users, func(u object.User) bool { return u.Name == use.User && u.Issued == use.Issued })
		if at := min(use.At, now.UnixNano()); i >= 0 && at > c.Users[i].LastUse+int64(useEvery) {
			c.Users[i].LastUse = at
		}
	}
	if !slices.Equal(c.Users, old.Users) {
		tx.Update(c)
	}
}
