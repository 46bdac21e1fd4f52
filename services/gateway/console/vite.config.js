import { readFileSync } from "node:fs";
import { defineConfig } from "vite";

// The Host header stays unchanged, because the gateway compares it with Origin.
const gateway = { target: process.env.GATEWAY_URL ?? "http://localhost:8082", changeOrigin: false };

// `build.license` covers only the packages that contribute JavaScript.
const fontLicense = {
  name: "font-license",
  generateBundle() {
    const source = readFileSync("node_modules/@fontsource-variable/inter/LICENSE");
    this.emitFile({ type: "asset", fileName: "font-license.txt", source });
  },
};

export default defineConfig({
  base: "/ui/",
  plugins: [fontLicense],
  build: {
    // The content security policy does not allow fonts in data: URLs.
    assetsInlineLimit: 0,
    // The console is one bundle, which is slightly larger than the default limit of 500 kB.
    chunkSizeWarningLimit: 600,
    license: { fileName: "licenses.txt" },
    rolldownOptions: {
      // The "use client" directives of React libraries only matter to server rendering.
      onwarn: (warning, warn) => warning.code === "MODULE_LEVEL_DIRECTIVE" || warn(warning),
    },
  },
  server: { proxy: { "/api": gateway, "/v3": gateway } },
  test: { restoreMocks: true, unstubEnvs: true, testTimeout: 30_000 },
});
