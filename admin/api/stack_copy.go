package api

import "time"

// CopyOptions are the options for a stack that starts from the data of another one, its source.
type CopyOptions struct {
	// From is the name of the source. It is set only until the data has been copied: the stack then remembers it.
	From string `json:",omitempty"`
	// AsOf is empty for the source's live data. Otherwise its backups are used, and AsOf is their time as the user wrote
	// it. A request continues an interrupted one only if it has the same From and AsOf.
	AsOf string `json:",omitempty"`
	// At is the time that AsOf stands for, or zero for the newest backups.
	At time.Time `json:",omitzero"`
	// SameVariables confirms that the copy may have the source's variables and secrets.
	SameVariables bool `json:",omitzero"`
	// EnvFiles has the variables that each env file gives to the stack, by the file's path.
	EnvFiles map[string]map[string]string `json:",omitempty"`
}

// StackCopy is the reply to POST /skep/stacks/{name}/copy.
type StackCopy struct {
	// Notes say which data each volume gets.
	Notes []string
	// Volumes are being filled, or have been. Dumps are filled once a release has created their services.
	Volumes, Dumps []string `json:",omitempty"`
}
