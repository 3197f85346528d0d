package api

import "time"

// The HTTP proxy gets the certificates of its hosts from an ACME authority such as Let's Encrypt. These are the
// bodies of the requests that tie the swarm to an account there, renew certificates at once, and add a DNS provider.
// A provider lets the leader prove control of a domain with a TXT record, which a wildcard needs. It is stored only
// after a trial, in which a test record has to appear on the zone's name servers.

// The paths of the routes for certificates.
const (
	HTTPRenewPath = HTTPStatusPath + "/renew"
	DNSAddPath    = HTTPStatusPath + "/dns/add"
	DNSRemovePath = HTTPStatusPath + "/dns/remove"
)

// DNSTrialTime is how long the name servers may take for the record that tries a DNS provider, by default.
const DNSTrialTime = 2 * time.Minute

// HTTPUnconfirmed ends the error about a [HTTPChange] that would replace valid certificates, and lacks Replace.
const HTTPUnconfirmed = "use --yes to confirm"

// ACMEBinding is the key of an account that the user has with an authority (external account binding).
type ACMEBinding struct {
	// KeyID is empty to forget the binding.
	KeyID string
	// HMAC is in base64; secret.
	HMAC string
}

// Renewal asks for new certificates. Without names or All, it is for those that are missing, failing or
// about to expire.
type Renewal struct {
	// Names are hosts or services.
	Names []string
	All   bool
}

// Renewing is the reply to a [Renewal], for one host.
type Renewing struct {
	Host string
	// Refused is why no attempt is made. If it is empty, [HTTPCertificate.Asked] is set until the attempt has ended.
	Refused string `json:",omitempty"`
}

// DNSProvider sets the records that validate the names of a zone.
type DNSProvider struct {
	Zone, Kind string
	Options    map[string]string `json:",omitempty"`
}

// NewDNSProvider is the body of a request that adds a provider, or replaces that of its zone.
type NewDNSProvider struct {
	DNSProvider
	// Credentials is the content of a file; secret.
	Credentials string
	// Timeout is how long the trial waits for the name servers; 0 for [DNSTrialTime].
	Timeout time.Duration `json:",omitempty"`
}
