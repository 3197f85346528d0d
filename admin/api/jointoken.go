package api

// HiddenToken replaces the join tokens in the replies to Docker's command line, unless its user is an admin. "docker
// swarm join-token" prints whatever it gets, so the text tells the user why there is no token.
const HiddenToken = "ONLY-AN-ADMIN-MAY-SEE-JOIN-TOKENS" //nolint:gosec // it is no token
