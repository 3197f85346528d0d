package api

import (
	"time"

	"skep/admin"
)

// Revoke is the body of POST /skep/revocations.
type Revoke struct {
	User string
	// Time is the client's, whose clock has dated the certificates.
	Time time.Time
	// Force lets callers revoke their own certificates.
	Force bool
}

// Revoked is the reply to a [Revoke].
type Revoked struct {
	// Nodes counts those that refuse the user now.
	Nodes int
	// Missed has the reason for each other node, by its name.
	Missed map[string]string
	// Restricted is set if all of those admit only admins until they reach the leader.
	Restricted bool `json:",omitempty"`
}

// Revocations has, by user, the time up to which certificates are refused. It is the reply to
// GET /skep/revocations.
type Revocations map[string]time.Time

// AuditRecord is a record of an audit log.
type AuditRecord = admin.Record

// AuditLine is a line of the reply to GET /skep/audit: a record, or the verdict at the end of a log.
type AuditLine struct {
	Record  *AuditRecord  `json:",omitempty"`
	Verdict *AuditVerdict `json:",omitempty"`
}

// AuditVerdict is the result of checking the chain of a log.
type AuditVerdict struct {
	// Log is the log's directory in the data directory.
	Log string
	// First and Last are the numbers of the records that were verified.
	First, Last uint64
	// Damage is empty if the chain is whole.
	Damage string `json:",omitempty"`
}

// AuditTrim asks a node to delete its oldest audit records. It needs at least one of the fields.
type AuditTrim struct {
	// OlderThan spares the records of this recent period.
	OlderThan time.Duration `json:",omitempty"`
	// Keep spares this many of the last records.
	Keep uint64 `json:",omitempty"`
}

// AuditTrimmed is the reply to an [AuditTrim].
type AuditTrimmed struct {
	// Node is the node's name, and Records how many it has deleted.
	Node    string
	Records uint64
}
