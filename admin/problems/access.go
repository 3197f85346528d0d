package problems

import (
	"crypto/x509"
	"time"

	"skep/admin/api"
)

// Ends words when a certificate ends.
func Ends(end, now time.Time) string {
	if now.After(end) {
		return "expired on " + Day(end)
	}
	return "expires on " + Day(end)
}

// OfAPICertificate returns the problem, if any, of the server certificate of a node's API or of an authority behind it.
func OfAPICertificate(cert *x509.Certificate, now time.Time) []Problem {
	from := NoticeFrom(cert)
	if now.Before(from) {
		return nil
	}
	p := New(APIExpiring, "", cert.Subject.CommonName, Ends(cert.NotAfter, now)).WithPart(cert.Subject.CommonName + " " + cert.SerialNumber.Text(16)).WithSince(from)
	if cert.Subject.CommonName == api.UsersAuthorityName {
		return []Problem{p.WithDetails("as root on a manager, remove the secret skep-users-authority, and add each user again")}
	}
	return []Problem{p.WithDetails("if you have replaced the certificate's file, restart the node").
		WithHint("skep node-file edit  # replace it in admin.tls, or remove it if nobody needs it")}
}
