import type { RefObject } from 'preact';
import { useLayoutEffect, useState } from 'preact/hooks';

/** Tracks the visible part of a drawing, plus a margin. */
interface SeenPart {
  readonly left: number;
  readonly top: number;
  readonly right: number;
  readonly bottom: number;
}

interface Space {
  /** Of the whole element. */
  readonly width: number;
  readonly seen: SeenPart;
}

/** In pixels. Scrolling less than this draws nothing anew. */
const block = 400;

const spaceOf = (element: HTMLElement): Space => {
  const whole = element.getBoundingClientRect();
  // What is outside of the frame around the element is not seen.
  const frame = element.parentElement?.getBoundingClientRect() ?? whole;
  const least = (edge: number): number => Math.floor(edge / block - 1) * block;
  const most = (edge: number): number => Math.ceil(edge / block + 1) * block;
  return {
    width: element.clientWidth,
    seen: {
      left: least(Math.max(0, frame.left) - whole.left),
      top: least(Math.max(0, frame.top) - whole.top),
      right: most(Math.min(innerWidth, frame.right) - whole.left),
      bottom: most(Math.min(innerHeight, frame.bottom) - whole.top),
    },
  };
};

/** How wide an element is, and what is seen of it: for drawings that fit, and that can be far larger than the screen. */
export function useSpace(element: RefObject<HTMLElement | null>): Space {
  const [space, setSpace] = useState<Space>({
    width: 960,
    seen: { left: -block, top: -block, right: 2 * block, bottom: 2 * block },
  });
  useLayoutEffect(() => {
    const { current } = element;
    if (current === null) return undefined;
    let frame = 0;
    const measure = (): void => {
      frame = 0;
      const latest = spaceOf(current);
      setSpace((before) => (JSON.stringify(before) === JSON.stringify(latest) ? before : latest));
    };
    const atNextFrame = (): void => {
      if (frame === 0) frame = requestAnimationFrame(measure);
    };
    measure();
    const observer = new ResizeObserver(atNextFrame);
    observer.observe(current);
    // Also when something around the element is scrolled.
    addEventListener('scroll', atNextFrame, { passive: true, capture: true });
    addEventListener('resize', atNextFrame);
    return () => {
      cancelAnimationFrame(frame);
      observer.disconnect();
      removeEventListener('scroll', atNextFrame, { capture: true });
      removeEventListener('resize', atNextFrame);
    };
  }, []);
  return space;
}
