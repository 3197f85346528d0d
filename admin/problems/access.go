package problems

import (
	"crypto/x509"
	"fmt"
	"slices"
	"time"

	"skep/admin/api"
)

// This file announces the end of the certificates by which people reach the API, which only a person can replace, and
// an audit log that only a person may trim.

// unusedAfter is how long before its notice a certificate must have been used last to count as unused. It spans the
// pause of a job that runs once a quarter.
const unusedAfter = 93 * 24 * time.Hour

// endingUsers finds the certificates whose end would lock somebody out. The problem lasts for as long after the end
// as before it, so that no notice calls it resolved at the moment of the lockout.
func endingUsers(f Facts) (all []Problem) {
	for _, c := range f.Users {
		if c.Expires.Sub(f.Now).Abs() > c.Notice() {
			continue
		}
		from := c.Expires.Add(-c.Notice())
		inUse := c.LastUse.After(from.Add(-unusedAfter)) && !isReplaced(c, f.Users)
		isLastAdmin := c.Role == "admin" && !slices.ContainsFunc(f.Users, func(other api.UserCertificate) bool {
			return other.Role == "admin" && other.Expires.After(c.Expires)
		})
		if !inUse && !isLastAdmin {
			continue
		}
		p := New(UserExpiring, c.User, c.Rights(), ends(c.Expires, f.Now)).WithPart(c.Issued.UTC().Format(time.RFC3339Nano)).WithSince(from).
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

func ends(end, now time.Time) string {
	if now.After(end) {
		return "expired on " + day(end)
	}
	return "expires on " + day(end)
}

// OfAPICertificate returns the problem, if any, of the server certificate of a node's API or of an authority behind it.
func OfAPICertificate(cert *x509.Certificate, now time.Time) []Problem {
	from := noticeFrom(cert)
	if now.Before(from) {
		return nil
	}
	p := New(APIExpiring, "", cert.Subject.CommonName, ends(cert.NotAfter, now)).WithPart(cert.Subject.CommonName + " " + cert.SerialNumber.Text(16)).WithSince(from)
	if cert.Subject.CommonName == api.UsersAuthorityName {
		return []Problem{p.WithDetails("as root on a manager, remove the secret skep-users-authority, and add each user again")}
	}
	return []Problem{p.WithDetails("if you have replaced the certificate's file, restart the node").
		WithHint("skep node-file edit  # replace it in admin.tls, or remove it if nobody needs it")}
}

// largeAudit finds an audit log that takes a twentieth of its disk, or a gigabyte.
func largeAudit(f Facts) []Problem {
	const least, most, recordSize = 16 << 20, 1 << 30, 1 << 10
	limit := uint64(most)
	for _, d := range f.Machine.Disks {
		if d.Main && d.Size > 0 {
			limit = max(least, min(most, d.Size/20))
		}
	}
	if f.Machine.AuditSize < limit {
		return nil
	}
	keep := limit / 2 / recordSize / 1000 * 1000
	return []Problem{New(AuditLarge, "", size(f.Machine.AuditSize)).
		WithHint(fmt.Sprintf("skep audit trim --keep %d  # deletes all older records; to print them first: skep audit --tail 0 --format json", keep))}
}
