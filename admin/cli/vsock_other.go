//go:build !linux

package cli

import (
	"context"
	"errors"
)

func dialGuest(context.Context, uint32, uint32) (guestConn, error) {
	return nil, errors.New("vsock:// needs a hypervisor with Linux; use a context of skep credentials")
}
