// Package apiclient holds what Skep's own commands share: requests to the routes below /skep, common
// flags and prompts. It knows no command.
//
// The file volumefiles.go is the client of the routes for the files of volumes.
package apiclient
