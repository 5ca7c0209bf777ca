// The parts of a camera's address.
#pragma once

#include "base/address_parts.h"
