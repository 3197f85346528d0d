package model

import (
	"cmp"
	"slices"
)

func (s State) commit(bad bool) State {
	s.Commits++
	s.Checkout = Files{Version: s.Commits, Bad: bad}
	return s
}

// deploy is skep stack deploy of the checkout, which is all or nothing (rule 7).
func (s State) deploy() Outcome {
	if s.Theme.Customised && s.Theme.Version != s.Checkout.Version { // rule 6 would withhold the edits
		return s.refuse("theme")
	}
	o := s.carryOut()
	if !s.Checkout.Bad || len(o.good) == 0 { // a first release stays in place
		return o
	}
	return o.takenBack()
}

// refuse is a command that changes nothing, and names the reason.
func (s State) refuse(reason string) Outcome {
	o := s.ends(false)
	o.Names = []string{reason}
	return o
}

// takenBack adds the leader's rollback to a release that has failed. That is a rollback like any other (rules 13 to
// 15), but the release may have replaced tasks on the way.
func (o Outcome) takenBack() Outcome {
	back := o.returnTo(o.good)
	back.Succeeds = o.Succeeds
	back.Migrations = o.Migrations
	back.Names = o.Names
	back.Restarts = o.Restarts
	back.MayRestart = slices.Concat(o.MayRestart, back.MayRestart, []string{"worker"})
	return back
}

// carryOut deploys what it can of the checkout, and leaves a failure in place.
func (s State) carryOut() Outcome {
	version := s.Checkout.Version
	wanted := deployed{code: version, cache: s.Tag, theme: version}
	if s.Theme.Customised { // rule 6: these edits do not arrive, so no rollback has to bring them
		wanted.theme = s.Theme.Version
	}
	if s.partlyBack == wanted { // rule 13: the aim of the failed rollback is still the last good deploy before this one
		s.partlyBack = deployed{}
	}
	s.acceptPartlyBack()
	s.releases++
	o := s.ends(!s.Checkout.Bad) // rule 11
	o.Names = s.undone()

	// Rule 12: cache follows its tag, and the plan says so. db keeps its image.
	if s.Cache.Exists() && s.Cache.Version != s.Tag {
		o.Names = append(o.Names, "store:7")
	}
	o.Cache = Service{Version: s.Tag, Replicas: 1}
	o.DB = cmp.Or(s.DB, o.Cache)

	if s.migrated != version { // rule 9
		o.Migrations = []int{version}
		o.migrated = version
	}
	o.sendTheme(version)
	o.Worker = Service{Version: version, Replicas: WorkerReplicas}
	o.safe = s.safe || !s.Web.Exists()
	if s.Checkout.Bad {
		o.crashWeb(version)
		return o
	}
	o.resetWeb(version)
	o.noteGood(wanted)
	return o
}

// deployUnresolved is a deploy while the registry refuses to resolve the tag of cache (rule 7).
func (s State) deployUnresolved() []Outcome {
	if !s.RegistryMayRefuse() {
		return []Outcome{s.deploy()}
	}
	if s.Theme.Customised { // a deploy that is refused need not name every reason
		return []Outcome{s.refuse("store:7"), s.refuse("theme")}
	}
	return []Outcome{s.refuse("store:7")}
}

// deployPartly is the same with --atomic=false, which deploys what it can and names the rest (rule 7).
func (s State) deployPartly() Outcome {
	if !s.RegistryMayRefuse() {
		return s.carryOut()
	}
	published := s.Tag
	s.Tag = s.Cache.Version // cache keeps the image that it has
	o := s.carryOut()
	o.Tag = published
	o.Names = append(o.Names, "store:7")
	return o
}

// deployFused is a deploy of the checkout with another setting for web, which keeps crashing once the deploy has
// succeeded. The leader marks it as failed, and rolls it back unless it has run a migration or changed a service with
// a volume (rule 11).
func (s State) deployFused() Outcome {
	s.Fuses++
	o := s.deploy()
	if !o.Succeeds[0] {
		return o
	}
	s.acceptPartlyBack()
	o.good = s.good
	o.whole = false
	changesWriter := o.DB != s.DB || o.Cache != s.Cache || o.Theme != s.Theme
	if len(o.Migrations) > 0 || changesWriter || len(o.good) == 0 {
		o.Web.Crashes = true
		return o
	}
	o.Restarts = []string{"web"}
	return o.takenBack()
}

// undone returns words for the operating that a deploy undoes, and so has to name (rule 14).
func (s State) undone() (words []string) {
	if s.Maintenance {
		words = append(words, "maintenance")
	}
	if s.Web.Exists() && s.Web.Replicas != WebReplicas {
		words = append(words, "replicas")
	}
	if s.Password != 0 {
		words = append(words, "password")
	}
	return words
}

// resetWeb returns web to the file (rule 14).
func (s *Stack) resetWeb(version int) {
	s.Web = Service{Version: version, Replicas: WebReplicas}
	s.Password = 0
	s.Maintenance = false
}

// crashWeb gives web a version that does not start. It has a route, so its update is rolled back whichever client has
// sent it.
func (o *Outcome) crashWeb(version int) {
	o.whole = false
	switch {
	case !o.Web.Exists():
		o.Web = Service{Version: version, Replicas: WebReplicas, Crashes: true}
	case !o.safe: // Docker's defaults stop an old task first
		o.MayRestart = []string{"web"}
	case o.Web.Replicas != WebReplicas: // it has the file's replicas until its update is rolled back
		o.MayRestart = []string{"web"}
	default: // rule 11: the old tasks serve on, whichever client has deployed them
	}
}

// sendTheme edits both files of the theme, or neither (rule 6). Uploads stop nothing.
func (o *Outcome) sendTheme(version int) {
	switch {
	case version == o.Theme.Version:
	case o.Theme.Customised:
		o.Names = append(o.Names, "theme")
	default:
		o.Theme.Version = version
	}
}

// noteGood records a good deploy. One that brings nothing new is no further step back (rule 13).
func (s *Stack) noteGood(d deployed) {
	s.good = slices.CompactFunc(append(slices.Clone(s.good), release{d, s.releases, s.migrated}), sameDeploy)
	s.whole = true
}

// rotate gives a password to all deploys so far. So no rollback undoes it, and the rollback of a deploy that has
// undone it restores it (rule 14).
func (s *Stack) rotate(password int) {
	s.Password = password
	s.good = slices.Clone(s.good)
	for i := range s.good {
		s.good[i].password = password
	}
	s.good = slices.CompactFunc(s.good, sameDeploy)
	if s.partlyBack != (deployed{}) {
		s.partlyBack.password = password
	}
}

// acceptPartlyBack begins a deploy. What a failed rollback has left is the code that ran before it (rule 13).
func (s *Stack) acceptPartlyBack() {
	if s.partlyBack != (deployed{}) {
		s.good = s.good[:len(s.good)-1] // it takes the place of the deploy that it was to bring back
		s.noteGood(s.partlyBack)
		s.partlyBack = deployed{}
	}
}

// deployTwo lets both migrations run to their ends (rule 8). The rules leave open whether the rest of the first
// release is carried out. Its exit code tells, and only then is it a good deploy.
func (s State) deployTwo() []Outcome {
	s.acceptPartlyBack()
	first := s.commit(false).deploy()
	overtaken := first
	overtaken.good = s.good
	overtaken.Succeeds = []bool{false}

	var all []Outcome
	for _, before := range []Outcome{first, overtaken} {
		o := before.commit(false).deploy()
		o.Succeeds = slices.Concat(before.Succeeds, o.Succeeds)
		o.Migrations = slices.Concat(before.Migrations, o.Migrations)
		o.Names = slices.Concat(before.Names, o.Names)
		all = append(all, o)
	}
	return all
}

// deployByDocker counts as a deploy, because it brings a new image (rule 13).
// Docker's client does not wait, and updates each service by itself.
func (s State) deployByDocker(bad bool) Outcome {
	s.acceptPartlyBack()
	s.releases++
	s.Commits++
	s.Worker = Service{Version: s.Commits, Replicas: WorkerReplicas}
	if bad {
		o := s.ends(true)
		o.crashWeb(s.Commits)
		return o
	}
	s.resetWeb(s.Commits)
	s.noteGood(deployed{code: s.Commits, cache: s.Cache.Version, theme: s.Theme.Version})
	return s.ends(true)
}

// rollBack returns to the last good deploy before what runs (rule 13), and leaves the operating alone (rule 14).
func (s State) rollBack() []Outcome {
	earlier := s.good
	if s.whole {
		earlier = earlier[:len(earlier)-1]
	}
	if len(earlier) == 0 {
		return []Outcome{s.ends(false)}
	}
	// What ran before a failure is always kept. A deploy before that may have left the history.
	if age := s.releases - earlier[len(earlier)-1].number; s.whole && age >= keptReleases {
		return []Outcome{s.refuse("no earlier"), s.returnTo(earlier)}
	}
	return []Outcome{s.returnTo(earlier)}
}

// returnTo is a rollback to the last of the earlier deploys.
func (s State) returnTo(earlier []release) Outcome {
	s.releases++
	to := earlier[len(earlier)-1]
	themeStays := s.Theme.Customised && to.theme != s.Theme.Version // rule 6

	if onlyByDocker := to.cache == 0; onlyByDocker { // the services that the project has added go again
		s.DB, s.Cache = Service{}, Service{}
	}

	// Rule 15: an older cache does not start, and so returns to what it ran.
	cacheStarts := to.cache == s.Cache.Version
	o := s.ends(cacheStarts && !themeStays)
	if !cacheStarts {
		o.MayRestart = []string{"cache"}
		o.releases++ // what it leaves is a good release of its own
		o.partlyBack = deployed{code: to.code, cache: s.Cache.Version, theme: to.theme, password: to.password}
	}
	o.good = earlier
	o.whole = cacheStarts
	o.Web = Service{Version: to.code, Replicas: s.Web.Replicas}
	o.Worker.Version = to.code
	o.Password = to.password
	o.sendTheme(to.theme)
	if s.migrated != to.migrated { // rule 9: the release of that job is rolled back
		o.migrated = 0
	}
	return o
}
