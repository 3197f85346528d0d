// Package stackcmd makes Docker's "stack deploy" and "stack config" read the Compose Specification,
// and adds "stack diff" and "stack logs". A deployment is still made by Docker's command, from the translated file.
//
// The part in build*.go adds --secret and --build-context to docker's build command for the classic
// builder. The flags have the forms of buildx. A build without them sends Docker's own request.
package stackcmd
