// A connector's settings while they are being edited.

/** A setting that was cleared is undefined. It keeps its field, and is not sent. */
export type Config = Record<string, string | undefined>;

export const CLASS = "connector.class";
/** The gateway sends this in place of a secret, and keeps the secret if it gets this back. */
export const MASK = "********";

/** Parses flat settings, or the body with `name` and `config` that Connect's API takes. */
export function parseConfig(text: string): Config {
  const parsed: unknown = JSON.parse(text);
  if (!isObject(parsed)) throw new Error("The settings must be a JSON object.");
  const { config, name, ...others } = parsed;
  const isNested = isObject(config) && Object.keys(others).length === 0;
  const settings = isNested ? { name, ...config } : parsed;

  for (const [setting, value] of Object.entries(settings)) {
    // A number could lose digits, as in the version 1.10.
    if (value !== undefined && typeof value !== "string") {
      throw new Error(`The value of ${setting} must be a string in quotes.`);
    }
  }
  return settings as Config;
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}
