// Loaded into LocalStack's Kinesis server, which has no setting for its address and would listen on all of them.
const { Server } = require("node:net");

const listen = Server.prototype.listen;

/** @param {any[]} given a port or an object with one, and perhaps a host and a callback */
Server.prototype.listen = function (...given) {
  const port = given[0]?.port ?? given[0];
  const callback = given.find((one) => typeof one === "function");
  return Reflect.apply(listen, this, [{ port, host: "127.0.0.1" }, callback]);
};
