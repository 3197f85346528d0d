package containers

import (
	"context"
	"errors"
	"fmt"
	"testing"
)

func TestMayPass_AStartThatTookTooLong(t *testing.T) {
	if !mayPass(fmt.Errorf("start shim: %w", context.DeadlineExceeded)) {
		t.Error("a container would stay down after a slow start of its machine")
	}
	if mayPass(errors.New("no such file or directory")) {
		t.Error("it would be tried for ever")
	}
}
