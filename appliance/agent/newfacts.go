package agent

import (
	"context"
	"errors"
	"io/fs"
	"os"

	"skep/appliance/wire"
	"skep/store/durable"
	"skep/store/object"
)

// A worker may go back to 1.2.0, which has to read the networks file. The facts that it cannot decode are therefore in a
// second file. That exists only while there are such facts.

// newFactsDomain separates that file's seal from those of other files.
const newFactsDomain = "agent/networks-7"

// newFactsContent is the content of the second file.
type newFactsContent struct {
	// Version is that of the view. After a downgrade or a crash, the networks file may have another.
	Version uint64
	Facts   []wire.EdgeFact
}

func (a *Agent) newFactsFile() string { return a.cfg.NetworksFile + "-7" }

// saveNewFacts writes or removes the second file. The caller holds the lock of the networks file.
func (a *Agent) saveNewFacts(v *wire.NetworkView) error {
	facts := v.NewFacts()
	if len(facts) == 0 {
		if err := os.Remove(a.newFactsFile()); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	plain, err := object.Encode(newFactsContent{Version: v.Version, Facts: facts})
	if err != nil {
		return err
	}
	return durable.ReplaceFile(a.newFactsFile(), a.cfg.Sealer.Seal(newFactsDomain, plain), 0o600)
}

// loadNewFacts adds the facts of the second file to the view from the networks file. A node without them publishes no
// private port until the managers send them again.
func (a *Agent) loadNewFacts(ctx context.Context, v *wire.NetworkView) {
	var c newFactsContent
	if _, err := a.readFile("second networks file", a.newFactsFile(), newFactsDomain, &c); err != nil {
		a.cfg.Logger.WarnContext(ctx, "could not read a part of the stored networks; waiting for the managers to send it again", "err", err)
		return
	}
	if c.Version != v.Version {
		return
	}
	for _, f := range c.Facts {
		if v.Edge == nil {
			v.Edge = map[string]wire.EdgeFact{}
		}
		v.Edge[f.ID] = f
	}
}
