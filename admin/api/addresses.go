package api

import "time"

// NewAddress is the request of POST /skep/addresses.
type NewAddress struct {
	Address string
	// Constraints limit the nodes that may hold the address. They are those of services.
	Constraints []string
}

// Address is what the API shows of a floating address.
type Address struct {
	Address     string
	Constraints []string `json:",omitempty"`
	// Holder is the name of the node that is to have the address, and Since is when it was chosen.
	Holder string    `json:",omitempty"`
	Since  time.Time `json:",omitzero"`
	// Card is the network card on which the holder has just confirmed the address.
	Card string `json:",omitempty"`
	// Candidates are the names of the nodes that may hold the address while they are up.
	Candidates []string
	// Notes say what does not work at the address, or would not after a move.
	Notes []string `json:",omitempty"`
}
