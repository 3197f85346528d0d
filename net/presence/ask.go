package presence

import (
	"context"
	"crypto/rand"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"skep/net/link"
	"skep/store/tunnel"
)

const (
	// answerTimeout is how long a keeper has to answer one question.
	answerTimeout = 400 * time.Millisecond
	// maxKnocks limits the connections of one call to nodes without a keeper.
	maxKnocks = 64
)

// Question asks a node's keeper whether containers run.
type Question struct {
	Node string
	Addr netip.Addr
	// NoKeeper is set if the node may have no keeper, as one without containers.
	NoKeeper bool
	// Containers are IDs. Without any, the question is about all containers of the node.
	Containers []string
}

// Answer is what is known of a node without a session.
type Answer struct {
	// Running says that containers run on the node, and that it is the machine that had
	// those of the question: it has not restarted since.
	Running bool
	// Exited has the exit codes of the question's containers that have ended.
	Exited map[string]int
	// Perhaps says that the node's release has no keeper, and that its machine answers while
	// its process does not. The node is being upgraded, or the machine has restarted.
	Perhaps bool
	// DiskFailed says that the disk with the node's volumes has failed.
	DiskFailed bool
}

// Asker asks keepers at a port.
type Asker struct {
	Port   uint16
	Tunnel link.Tunnel
}

// Ask asks all questions at once, and returns the answers by node. Nodes that do not answer
// within 400 ms are left out.
func (a Asker) Ask(ctx context.Context, questions []Question) map[string]Answer {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	var knocks sync.WaitGroup
	refused := make([]bool, len(questions))
	count := 0
	for i, q := range questions {
		if !q.NoKeeper || count == maxKnocks {
			continue
		}
		count++
		knocks.Go(func() { refused[i] = a.refuses(ctx, q.Addr) })
	}
	answers := a.askKeepers(ctx, questions)
	knocks.Wait()
	for i, q := range questions {
		if _, answered := answers[q.Node]; refused[i] && !answered {
			answers[q.Node] = Answer{Perhaps: true}
		}
	}
	return answers
}

// refuses reports whether a machine's kernel answers that nothing listens on the port.
func (a Asker) refuses(ctx context.Context, addr netip.Addr) bool {
	err := a.Tunnel.For(addr, func() error {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", netip.AddrPortFrom(addr, a.Port).String())
		if err == nil {
			_ = conn.Close()
		}
		return err
	})
	return errors.Is(err, syscall.ECONNREFUSED)
}

func (a Asker) askKeepers(ctx context.Context, questions []Question) map[string]Answer {
	answers := map[string]Answer{}
	// If one node is in the tunnel, the others are too, or cannot be reached.
	var where netip.Addr
	if i := slices.IndexFunc(questions, func(q Question) bool { return tunnel.Has(q.Addr) }); i >= 0 {
		where = questions[i].Addr
	}
	var conn *net.UDPConn
	err := a.Tunnel.For(where, func() (err error) {
		conn, err = net.ListenUDP("udp", nil)
		return err
	})
	if err != nil {
		return answers
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	open := make(map[nonce]Question, len(questions))
	for _, q := range questions {
		var n nonce
		_, _ = rand.Read(n[:]) // which never fails
		q.Containers = q.Containers[:min(len(q.Containers), maxContainers)]
		if _, err := conn.WriteToUDPAddrPort(encodeQuestion(n, q.Containers), netip.AddrPortFrom(q.Addr, a.Port)); err == nil {
			open[n] = q
		}
	}
	b := make([]byte, headerSize+2+2*maxContainers)
	for len(open) > 0 {
		size, err := conn.Read(b)
		if err != nil {
			break
		}
		if size < headerSize || string(b[:len(answerMagic)]) != answerMagic {
			continue
		}
		n := nonce(b[len(answerMagic):headerSize])
		q, asked := open[n]
		if answer, ok := decodeAnswer(b[headerSize:size], q.Containers); asked && ok {
			answers[q.Node] = answer
			delete(open, n)
		}
	}
	return answers
}
