"""The closed-form anomaly model in NumPy, as docs/internals/anomaly-model.md states it, for one series without gaps."""
import numpy as np
from numpy.lib.stride_tricks import sliding_window_view

SAMPLE, BLOCKS = 20_000, 1024


def sample(values):
    return np.sort(values[::-(-len(values) // SAMPLE)])


def change_cap(values):
    changes = np.abs(np.diff(values))
    changes = changes[changes > 0]
    return 3 * sample(changes)[len(sample(changes)) * 9 // 10] if len(changes) else 0.0


def coverage(values):
    """The number of independent samples, and whether the series repeats."""
    size = -(-len(values) // BLOCKS)
    count = len(values) // size
    blocks = (values - values.mean())[:count * size].reshape(count, size).mean(1)
    products = np.correlate(blocks, blocks, "full")[count - 1:]
    if products[0] <= 0:
        return len(values), False
    zero = np.argmax(products <= 0)
    lags = np.arange(zero, count * 6 // 10)
    repeats = (products[lags] * count / (count - lags) > 0.8 * products[0]).any()
    return count * count * values.var() / (2 * products[:zero].sum() - products[0]), repeats


def modes(values):
    """The two levels of a field that switches between them."""
    ordered = sample(values)
    below = np.arange(1, len(ordered))
    sums = np.cumsum(ordered)
    low, high = sums[:-1] / below, (sums[-1] - sums[:-1]) / below[::-1]
    between = below * below[::-1] * (high - low) ** 2 / len(ordered) ** 2
    best = between.argmax()
    switches = np.count_nonzero(np.diff(values > (low[best] + high[best]) / 2))
    noise = np.minimum(np.abs(np.diff(values)), change_cap(values)).mean()
    is_clear = between[best] > 0.9 * ordered.var() and high[best] - low[best] > 10 * noise and switches >= 2
    return (low[best], high[best]) if is_clear else None


class Model:
    def __init__(self, normal, window=32, interval_s=0):
        self.window, self.rows = window, len(normal)
        self.spans_beyond = 0.6 / min(1, max(self.rows / 1000, self.rows * interval_s / 3600)) ** 2
        self.normal = normal.astype("f").astype("d")
        self.mean, self.std = self.normal.mean(0).astype("f"), self.normal.std(0).astype("f")
        self.is_constant = np.ptp(self.normal, axis=0) == 0
        self.std[self.is_constant] = np.where(self.mean == 0, 0.01, 0.01 * np.abs(self.mean))[self.is_constant]

    def last(self, values, span):
        """The last `span` values of each window."""
        return sliding_window_view(values, span)[self.window - span:]

    def level(self, values, margin, floor, is_bounded=False):
        normal, span = values[:self.rows], self.window * 3 // 4
        means, centre = self.last(values, span).mean(1), normal.mean()
        reach = np.abs(means[:self.rows - self.window + 1] - centre).max()
        samples, repeats = coverage(normal)
        unseen = min(3.2 * normal.std() * (15 / samples) ** 2, reach * (1 + 3 / samples if repeats else 10))
        noise = np.minimum(np.abs(np.diff(normal)), change_cap(normal)).mean()
        margin *= min(2, len(self.mean) ** 0.25)
        radius = max(margin * (max(1.03 * reach, unseen) + 0.45 * noise), floor)
        if is_bounded:
            beyond = self.spans_beyond * np.ptp(normal)
            low, high = max(centre - radius, normal.min() - beyond), min(centre + radius, normal.max() + beyond)
            centre, radius = (low + high) / 2, (high - low) / 2
        single = np.abs(values - centre)
        return np.maximum(np.abs(means - centre) / radius,
                          single[self.window - 1:] / (1.5 * max(radius, margin * single[:self.rows].max())))

    def variation(self, values):
        cap = change_cap(values[:self.rows])
        changes = self.last(np.minimum(np.abs(np.diff(values, prepend=0)), cap), self.window - 1).mean(1)
        normal = changes[:self.rows - self.window + 1]
        margin = max(1, (31 / (self.window - 1)) ** 0.5)
        scores = changes / ((1 + 0.5 * margin) * normal.max() + cap / (self.window - 1))
        if normal.min() <= normal.mean() / 4:
            return scores
        low = normal.min() / 3 ** margin
        return np.maximum(scores, low / np.maximum(changes, low / 4))

    def stuck(self, values, step):
        normal = values[:self.rows]
        starts = np.flatnonzero(np.diff(normal, prepend=np.nan) != 0)
        lengths, held = np.diff(starts, append=len(normal)), normal[starts]
        low = normal.min() + step / 2 if lengths[held == normal.min()].max() >= 4 else -np.inf
        high = normal.max() - step / 2 if lengths[held == normal.max()].max() >= 4 else np.inf
        longest = lengths[(held > low) & (held < high)].max(initial=0)
        if longest == 0 or 2 * longest > self.window:
            return np.zeros(len(values) - self.window + 1)
        last = self.last(values, min(self.window, max(16, 3 * longest)))
        return 5.0 * ((np.ptp(last, axis=1) == 0) & (last[:, -1] > low) & (last[:, -1] < high))

    def scores(self, readings):
        """One score for each window of `readings`."""
        scaled = ((np.concatenate([self.normal, readings]).astype("f") - self.mean) / self.std).astype("d")
        normal = scaled[:self.rows]
        steps, own = np.diff(normal, axis=0), np.eye(len(self.mean), dtype=bool)
        is_steady = (steps > 0).any(0) == (steps < 0).any(0)
        inverse = np.linalg.inv(normal.T @ normal / self.rows * (np.outer(is_steady, is_steady) | own) + 1e-4 * own)
        checks = []
        for field, values in enumerate(scaled.T):
            if self.is_constant[field]:
                checks.append(self.level(values, 1, 1))
                continue
            changes = np.abs(np.diff(normal[:, field]))
            step = changes[changes > 0].min()
            floor = max(step / 2, 1e-3)
            checks += [self.level(values, 1, floor, is_bounded=True), self.variation(values), self.stuck(values, step)]
            if inverse[field, field] > 2.5:
                checks.append(self.level(scaled @ inverse[field] / inverse[field, field], 1.5, floor))
            if levels := modes(normal[:, field]):
                is_high = values > sum(levels) / 2
                checks += [self.level((values - levels[0]) * ~is_high, 1.5, floor), self.level((values - levels[1]) * is_high, 1.5, floor)]
        return np.max(checks, 0)[self.rows:]
