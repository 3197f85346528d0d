package object

// Users reach the API over TCP with client certificates. The swarm stores the authorities and the list of users, so that
// every manager accepts the same users. A context is a user's saved connection to the swarm, as in "docker context".

// Access is what a node needs, beyond its node file, to serve the swarm's users on TCP.
// Certificates and keys are in PEM.
type Access struct {
	// Authority is the ID of the secret that signs the certificates of users. It is empty if the
	// swarm has signed none.
	Authority string
	// ClientCAs are further authorities of users, from the node file of a manager.
	ClientCAs []string
	// ServerCA has the certificate and the key of the authority that contexts trust; secret.
	ServerCA []byte
	// Proofs are all certificates that the newest context trusts. A manager may have its own.
	Proofs []string
	// Hosts are further names and addresses under which users reach the managers.
	Hosts []string
	// Port is opened by nodes whose file has no listener on TCP. If it is empty, they open none.
	Port string
}

// User describes a certificate of a user. Times are in Unix nanoseconds.
type User struct {
	Name, Role string
	// Exec is set for an operator who may run programs in the containers of services.
	Exec            bool
	Issued, Expires int64
	// LastUse may be a day behind. It is 0 if no manager has seen the certificate.
	LastUse int64
}
