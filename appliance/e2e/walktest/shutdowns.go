package walktest

import "slices"

// These steps of the random test end a machine in good order. Unlike a power cut, that is no absence (failover.go),
// so a failover that follows it has no consent to lose a record.

const shutdownsKeep = "an orderly shutdown loses no acknowledged record"

func mayShutDown(w *walk, args []string) bool { return running(w, args) && len(w.outdated()) == 0 }

// shutDown takes a machine, and poweroff or reboot. Either way the machine stays off until a step starts it.
func shutDown(w *walk, args []string) error {
	m := w.harm(args[0])
	m.off = true
	m.broken = false
	w.world.ShutDown(args[0], args[1])
	return nil
}

// shutDownHome repairs all machines, and shuts a stack's home down. Another disk must then have every record.
func shutDownHome(w *walk, args []string) error {
	if err := mend(w, nil); err != nil {
		return err
	}
	volume, home := volumeOf(args[0]), w.home(args[0])
	if !w.survives(home) || w.awaitCopy(volume) != nil {
		return nil //nolint:nilerr // the volume has moved, or a new swarm has deployed it with other options
	}
	if err := shutDown(w, []string{home, args[1]}); err != nil {
		return err
	}
	others := slices.DeleteFunc(slices.Clone(w.names), func(name string) bool { return name == home })
	return w.await(returnTime, func() error { // the standby may be renaming its directory
		if lacks := w.ledger.lacking(volume, w.heldBy(others...)); len(lacks) > 0 {
			return violated(shutdownsKeep, "only %s has %v of %s", home, lacks[0], volume)
		}
		return nil
	})
}
