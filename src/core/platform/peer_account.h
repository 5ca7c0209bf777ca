// The owner of a listener: a process that connects over loopback with the listener's own account, or as root. The kernel tells
// the accounts (sock_diag). Where it does not, nobody is the owner. Stateless; thread-safe.
#pragma once

namespace tideline {

// For a TCP socket that a listener of this process has accepted. False once the peer has closed its socket.
bool is_from_owner(int socket);
// For a TCP socket that this process has connected: whether the listener will take it for its owner.
bool is_owner_of_listener(int socket);

}  // namespace tideline
