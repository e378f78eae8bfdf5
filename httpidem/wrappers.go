package httpidem

import (
	"errors"
	"net/http"
	"reflect"
	"runtime"
	"strings"
)

// The wrappers of echo and Fiber for middleware of net/http answer after the middleware has returned (E4).
const (
	inModule     = " from github.com/hapaxkv/hapax/httpidem/frameworks"
	lateResponse = "has written its response after the handler had returned, so the client and its retries get an empty 200. " +
		"In place of echo.WrapMiddleware, use echo4idem.Middleware, or for echo 5 echoidem.Middleware," + inModule
	fiberRunsLater = "cannot store its response, because Fiber's adaptor.HTTPMiddleware calls the handler after the middleware " +
		"has returned. Use fiberidem.Middleware, or for Fiber 2 fiber2idem.Middleware," + inModule
)

var errFiber2 = errors.New("httpidem: the request " + fiberRunsLater)

// fiberAdaptor reports whether next is the function that Fiber's adaptor.HTTPMiddleware passes in place of the handler.
// Inlining changes the package in a function's name, so the source file shows whose it is.
func fiberAdaptor(next http.Handler) (found, isVersion2 bool) {
	function, _ := next.(http.HandlerFunc)
	code := runtime.FuncForPC(reflect.ValueOf(function).Pointer())
	if !strings.Contains(code.Name(), ".HTTPMiddleware.") {
		return false, false
	}
	file, _ := code.FileLine(code.Entry())
	return strings.Contains(file, "gofiber/fiber/"), strings.Contains(file, "gofiber/fiber/v2")
}
