package walktest

import "cmp"

// migrations checks that the test project's database migration, a command that runs before a deploy starts new tasks,
// runs only when it should: at most once for each deploy that needs it, and never for a rollback. The test calls
// expect or expectNone before each command, and began and succeeded when a migration reports. A migration is
// identified by code, the version of the application that it belongs to.
type migrations struct {
	// last has the parts of the last deploy's files that determine its migration.
	last checkout
	// settled is set once that migration has succeeded.
	settled bool
	// allowed is the number of runs that may still begin, by code.
	allowed map[int]int
	// done has the codes whose migration has succeeded.
	done map[int]bool
	// err is the first violation.
	err error
}

func newMigrations() migrations { return migrations{allowed: map[int]int{}, done: map[int]bool{}} }

// expect allows one run for a deploy, unless the same migration has just succeeded.
func (m *migrations) expect(c checkout) {
	m.settled = m.settled && m.last == c.ofMigration()
	m.last = c.ofMigration()
	if !m.settled {
		m.allowed[c.code]++
	}
}

// expectNone is for a rollback, which runs no migration. The next deploy may.
func (m *migrations) expectNone() {
	clear(m.allowed)
	m.settled = false
}

func (m *migrations) began(code int) {
	if m.allowed[code] == 0 {
		m.fail("that of the code %d has run, and no deploy has asked for that run", code)
		return
	}
	m.allowed[code]--
}

func (m *migrations) succeeded(code int) {
	m.done[code] = true
	if m.last.code == code && m.last.fault == "" {
		m.settled = true
		delete(m.allowed, code) // a deploy that was typed meanwhile needs no run of its own
	}
}

func (m *migrations) fail(format string, args ...any) {
	m.err = cmp.Or(m.err, violated(migratesOnce, format, args...))
}
