package object

// Acknowledgement records that a user has acknowledged a problem that "skep status" reports, and wants to leave it as it is.
// Package admin/problems decides whether an acknowledgement still covers a problem. All times are Unix nanoseconds.
type Acknowledgement struct {
	// Key identifies the problem. Kind, What and Node are its kind, its text and its node when it was acknowledged.
	Key              string
	Kind, What, Node string
	// Since is when the problem began, and Code its code. They show whether it has ended and returned, or has changed.
	Since int64
	Code  string `cbor:",omitempty"`
	// Wording is the version of the problems' texts from which Code was made. It is 0 if Code is not to be compared.
	Wording int `cbor:",omitempty" format:"7" lowered:"text"`
	// Statement is not used. Stored acknowledgements may have it.
	Statement string
	// By is the user, and At when the user acknowledged it.
	By string
	At int64
	// Until is when the acknowledgement ends. It is 0 if it ends when the problem changes.
	Until int64
}
