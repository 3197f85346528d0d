package api

// HiddenToken is what the docker command line gets in place of a join token, unless its user is an admin.
const HiddenToken = "ONLY-AN-ADMIN-MAY-SEE-JOIN-TOKENS" //nolint:gosec // it is no token
