// Package echo4idem adapts the httpidem middleware to echo 4, by the rules of package echoidem.
package echo4idem

import (
	"errors"
	"net/http"

	"github.com/labstack/echo/v4"

	"github.com/hapaxkv/hapax/httpidem/frameworks/internal/failure"
)

// Middleware adapts the result of httpidem.New. Use it in place of echo.WrapMiddleware.
func Middleware(once func(http.Handler) http.Handler) echo.MiddlewareFunc {
	return func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) (err error) {
			outerResponse, outerRequest := c.Response(), c.Request()
			once(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r != outerRequest {
					c.SetRequest(r)
					defer c.SetRequest(outerRequest)
				}
				if w == http.ResponseWriter(outerResponse) {
					err = next(c) // the request does not run as an operation
					return
				}
				response := echo.NewResponse(w, c.Echo())
				c.SetResponse(response)
				defer func() {
					// echo passes the error to its error handler again. The finished response then accepts no second body.
					if err == nil || !response.Committed {
						c.SetResponse(outerResponse)
					}
				}()
				err = next(c)
				if err != nil {
					succeeded := response.Committed && response.Status < http.StatusBadRequest
					c.Error(err)
					own, ok := errors.AsType[*echo.HTTPError](err)
					failure.Report(r.Context(), err, succeeded, ok && own.Code == response.Status)
				}
			})).ServeHTTP(outerResponse, outerRequest)
			return err
		}
	}
}
