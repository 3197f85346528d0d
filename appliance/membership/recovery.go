package membership

import (
	"errors"

	"skep/appliance/membership/address"
)

// forced is [errForced] with the requested addresses; empty ones stay as they were.
type forced struct{ as address.Requested }

func (f *forced) Error() string { return errForced.Error() }
func (f *forced) Unwrap() error { return errForced }

// forcedAddresses returns the addresses that were requested with a forced recovery.
func forcedAddresses(why error) address.Requested {
	if f, ok := errors.AsType[*forced](why); ok {
		return f.as
	}
	return address.Requested{}
}
