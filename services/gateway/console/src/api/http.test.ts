import { expect, test, vi } from "vitest";
import { ApiError, path, query, request } from "./http";

test("a name stays within one path segment", () => {
  expect(path`/groups/${"a/b?c#%"}/lag`).toBe("/groups/a%2Fb%3Fc%23%25/lag");
});

test("a query omits empty parameters, but keeps zero and false", () => {
  expect(query({ key: "", limit: undefined, offset: 0, live: false })).toBe("?offset=0&live=false");
});

test.each([".", ".."])("a request for the name %s is not sent", async (name) => {
  const fetch = vi.spyOn(globalThis, "fetch");
  await expect(request("DELETE", path`/subjects/${name}?permanent=true`)).rejects.toMatchObject({
    status: 400,
  });
  expect(fetch).not.toHaveBeenCalled();
});

test.each([
  [403, '{"error_code":40301,"message":"denied"}', "denied"],
  [502, "<html>Bad Gateway</html>", "The response was 502."],
])("a %i response becomes an error with a message", async (status, body, message) => {
  vi.spyOn(globalThis, "fetch").mockResolvedValue(new Response(body, { status }));
  await expect(request("GET", "/")).rejects.toMatchObject({ status, message });
});

test.each([
  ["TimeoutError", "The gateway did not respond."],
  ["NetworkError", "The gateway is unreachable."],
])("a %s has the status 0", async (name, message) => {
  vi.spyOn(globalThis, "fetch").mockRejectedValue(new DOMException("", name));
  await expect(request("GET", "/")).rejects.toMatchObject({ status: 0, message });
});

test.each([404, 40401])("the error code %i has the status 404", (code) => {
  expect(ApiError.fromCode(code, "").status).toBe(404);
});
