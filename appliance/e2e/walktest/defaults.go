package walktest

import (
	"errors"
	"maps"
)

const defaultsYield = "the swarm's defaults apply to a volume without changing its own options, which win"

// mayUseDefaults is false during an upgrade, because defaults need the new format level.
func mayUseDefaults(w *walk, args []string) bool {
	return upToDate(w, args) && len(w.outdated()) == 0 && !w.upgrading
}

// useDefaults gives the swarm a default that the volume of a stack has no option for, and one that it overrides. It
// removes both again, since the other oracles know only the options of the stack's file.
func useDefaults(w *walk, args []string) error {
	if err := mend(w, nil); err != nil {
		return err
	}
	type options struct{ Options, Defaults map[string]string }
	path := "/skep/volumes/" + volumeOf(args[0])
	before, err := get[options](w, w.desk, path)
	if err != nil || before.Options["copies"] == "" {
		return nil //nolint:nilerr // there is nothing to compare
	}
	if _, ok := w.run(w.desk, "volume", "defaults", "-o", "max_pause=20s", "-o", "copies=1"); !ok {
		return nil // a manager is not ready for the format level yet
	}
	await := func(want map[string]string) error {
		return w.await(patience, func() error {
			now, getErr := get[options](w, w.desk, path)
			if getErr == nil && (!maps.Equal(now.Defaults, want) || !maps.Equal(now.Options, before.Options)) {
				return violated(defaultsYield, "%s had %v, and has %v; it should inherit %v", volumeOf(args[0]), before, now, want)
			}
			return getErr
		})
	}
	if err = await(map[string]string{"max_pause": "20s"}); err != nil {
		return err
	}
	if out, ok := w.run(w.desk, "volume", "defaults", "--rm", "max_pause,copies"); !ok {
		return errors.New("volume defaults: " + out)
	}
	return await(nil)
}
