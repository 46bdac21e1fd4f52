export function Brand() {
  return (
    <div className="brand">
      <img src={`${import.meta.env.BASE_URL}logo.svg`} alt="" width={28} height={28} />
      Millrace
    </div>
  );
}
