// The theme follows the operating system until the user chooses one.

const STORAGE_KEY = "millrace.theme";

export function applyStoredTheme() {
  const theme = localStorage.getItem(STORAGE_KEY);
  if (theme) document.documentElement.dataset.theme = theme;
}

export function toggleTheme() {
  const system = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  const current = document.documentElement.dataset.theme ?? system;
  localStorage.setItem(STORAGE_KEY, current === "dark" ? "light" : "dark");
  applyStoredTheme();
}
