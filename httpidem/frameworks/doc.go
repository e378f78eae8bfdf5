// Package frameworks shows how to use httpidem with routers that have their own handler types.
// chi can use the middleware directly. The packages below adapt it to gin, echo and Fiber.
// This is a separate module, so that httpidem itself does not depend on any framework.
//
// chi, gin and echo 5 store the pattern of the route in the request's Pattern. This setting makes it
// part of the fingerprint:
//
//	Route: func(r *http.Request) string { return r.Pattern }
package frameworks
