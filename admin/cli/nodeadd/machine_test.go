package nodeadd

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/moby/moby/client"
)

func TestIsUnreachable_IncludesADialThatTimesOut(t *testing.T) {
	dialer := net.Dialer{Deadline: time.Unix(1, 0)}
	c, err := client.New(client.WithHost("tcp://127.0.0.1:1"), client.WithDialContext(func(ctx context.Context, network, address string) (net.Conn, error) {
		return dialer.DialContext(ctx, network, address)
	}))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err = c.Ping(t.Context(), client.PingOptions{}); !isUnreachable(err) {
		t.Errorf("node add gives up at %v", err)
	}
	if isUnreachable(errors.New("access denied")) {
		t.Error("node add waits after a refusal")
	}
}
