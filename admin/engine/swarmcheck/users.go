package swarmcheck

import (
	"slices"
	"time"

	"skep/admin/api"
	"skep/admin/problems"
	"skep/store"
)

// unusedAfter is how long before its notice a certificate must have been used last to count as unused. It spans the
// pause of a job that runs once a quarter.
const unusedAfter = 93 * 24 * time.Hour

func endingUsers(f problems.Facts, s *store.Snapshot) []problems.Problem {
	c := s.Cluster()
	if c == nil || s.Rehearsal() { // a rehearsal admits no users
		return nil
	}
	var admitted []api.UserCertificate
	for _, u := range c.Users {
		if u.Issued > c.Revoked[u.Name] {
			admitted = append(admitted, api.StoredCertificate(u))
		}
	}
	return endingCertificates(f, admitted)
}

// endingCertificates finds the certificates whose end would lock somebody out. The problem lasts for as long after the end
// as before it, so that no notice calls it resolved at the moment of the lockout.
func endingCertificates(f problems.Facts, users []api.UserCertificate) (all []problems.Problem) {
	for _, c := range users {
		if c.Expires.Sub(f.Now).Abs() > c.Notice() {
			continue
		}
		from := c.Expires.Add(-c.Notice())
		inUse := c.LastUse.After(from.Add(-unusedAfter)) && !isReplaced(c, users)
		isLastAdmin := c.Role == "admin" && !slices.ContainsFunc(users, func(other api.UserCertificate) bool {
			return other.Role == "admin" && other.Expires.After(c.Expires)
		})
		if !inUse && !isLastAdmin {
			continue
		}
		p := problems.New(problems.UserExpiring, c.User, c.Rights(), problems.Ends(c.Expires, f.Now)).WithPart(c.Issued.UTC().Format(time.RFC3339Nano)).WithSince(from).
			WithHint(c.AddCommand() + "  # use the same --host as before; then import the file wherever the old certificate is used")
		if c.Role == "admin" && f.Now.Before(c.Expires) {
			p.Hint = "skep credentials renew  # run with that user's context; or create a new certificate, with the same --host as before: " + c.AddCommand()
		}
		if isLastAdmin {
			p = p.WithDetails("no other admin certificate is valid for longer")
		} else {
			p = p.WithDetails("if the user no longer needs access: skep credentials revoke " + api.UserArgument(c.User))
		}
		all = append(all, p)
	}
	return all
}

// isReplaced reports whether the user has a certificate that lasts longer, and that was made or used after c was last
// used. A new one that a job has not been given replaces nothing.
func isReplaced(c api.UserCertificate, all []api.UserCertificate) bool {
	return slices.ContainsFunc(all, func(next api.UserCertificate) bool {
		tookOver := next.Role == c.Role && next.Issued.After(c.LastUse) || next.LastUse.After(c.LastUse)
		return next.User == c.User && next.Expires.After(c.Expires) && tookOver
	})
}
