//go:build !linux

package cli

import (
	"context"
	"errors"
)

func dialGuest(context.Context, uint32, uint32) (guestConn, error) {
	return nil, errors.New("vsock:// works only on a Linux hypervisor; use a context from 'skep credentials' instead")
}
